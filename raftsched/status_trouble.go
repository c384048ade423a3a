package raftsched

import "time"

// setLeadTrouble notes what this node suffers from; nil: nothing.
func (n *Node) setLeadTrouble(err error) {
	n.changes.mu.Lock()
	defer n.changes.mu.Unlock()
	n.changes.leadErr, n.changes.leadErrAt = err, time.Now()
}

// setReadTrouble notes that the dispatcher's reads keep failing; nil: they work.
func (n *Node) setReadTrouble(err error) {
	n.changes.mu.Lock()
	defer n.changes.mu.Unlock()
	n.changes.readErr, n.changes.readErrAt = err, time.Now()
}

// readErrShownFor is how long that counts. A dispatcher without workers reads nothing, and so
// never learns that the trouble is over.
const readErrShownFor = 3 * maxReadBackoff

// leadErrShownFor is how long a reign's failure is shown after this node lost the
// leadership: the next leader may do better.
const leadErrShownFor = 10 * time.Second

// setMembershipTrouble notes what keeps this node from its cluster, and logs it once.
func (n *Node) setMembershipTrouble(err error) {
	w := &n.changes
	w.mu.Lock()
	w.seekErr = err
	say := false
	switch {
	case err == nil:
		w.seekingSince, w.loggedSeekErr = time.Time{}, ""
	case w.seekingSince.IsZero():
		w.seekingSince = time.Now()
	case time.Since(w.seekingSince) >= seekLogDelay && w.loggedSeekErr != err.Error():
		w.loggedSeekErr, say = err.Error(), true
	}
	w.mu.Unlock()
	if say {
		n.cfg.Logger.Info("looking for the cluster", "reason", err)
	}
}
