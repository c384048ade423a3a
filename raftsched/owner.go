package raftsched

import "github.com/heddle-io/heddle/raftsched/fsm"

// Session returns a session as the replicated state has it.
func (c *Current) Session(id uint64) (se fsm.Session, ok bool) {
	c.load().state.read(func(s *fsm.State) { se, ok = s.Session(id) })
	return se, ok
}

// LoggedSessions returns all sessions as the replicated state has them. Unlike Sessions, it
// does not wait for the leader's loop.
func (c *Current) LoggedSessions() (all []fsm.Session) {
	c.load().state.read(func(s *fsm.State) { all = s.Sessions() })
	return all
}
