package raftsched

import (
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// leadErrShownFor is how long a follower still shows why it could not lead. After that, the error is out of
	// date, since the next leader may have done better.
	leadErrShownFor = 10 * time.Second
	// readErrShownFor is how long a failure to read jobs is shown. It has to expire, because a dispatcher
	// without workers reads nothing, and so never learns that the trouble is over.
	readErrShownFor = 3 * maxReadBackoff
	// membershipLogDelay is how long a node searches for its cluster before it logs why it has not found it.
	membershipLogDelay = 500 * time.Millisecond
)

// troubleState has the errors from which Status.Trouble is chosen. Each is nil while that part works.
type troubleState struct {
	mu sync.Mutex

	leadErr   error // why this node cannot do the work of a leader, or has stopped itself
	leadErrAt time.Time

	readErr   error // why the dispatcher has been unable to read jobs for a while
	readErrAt time.Time

	membershipErr       error     // why this node has not found its cluster, or which peers are foreign
	membershipErrSince  time.Time // since when there has been such an error
	loggedMembershipErr string    // the text that was logged last
}

// setLeadTrouble notes why this node cannot lead. A nil error clears that.
func (n *Node) setLeadTrouble(err error) {
	t := &n.trouble
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leadErr = err
	t.leadErrAt = time.Now()
}

// setReadTrouble notes that the dispatcher's reads keep failing. A nil error clears that.
func (n *Node) setReadTrouble(err error) {
	t := &n.trouble
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readErr = err
	t.readErrAt = time.Now()
}

// setMembershipTrouble notes what keeps this node from its cluster. A nil error clears that. If the trouble
// lasts, it is logged, and again whenever its text changes.
func (n *Node) setMembershipTrouble(err error) {
	t := &n.trouble
	t.mu.Lock()
	t.membershipErr = err
	shouldLog := false
	switch {
	case err == nil:
		t.membershipErrSince = time.Time{}
		t.loggedMembershipErr = ""
	case t.membershipErrSince.IsZero():
		t.membershipErrSince = time.Now()
	case time.Since(t.membershipErrSince) >= membershipLogDelay && t.loggedMembershipErr != err.Error():
		t.loggedMembershipErr = err.Error()
		shouldLog = true
	}
	t.mu.Unlock()
	if shouldLog {
		n.cfg.Logger.Info("looking for the cluster", "reason", err)
	}
}

// describeTrouble sets st.Hindered, and puts the most serious of the current errors into st.Trouble.
func (n *Node) describeTrouble(st *Status) {
	t := &n.trouble
	t.mu.Lock()
	membershipErr, leadErr := t.membershipErr, t.leadErr
	if time.Since(t.leadErrAt) > leadErrShownFor && n.isStarted() && n.raft.State() == raft.Follower {
		leadErr = nil
	}
	var readErr error
	if time.Since(t.readErrAt) < readErrShownFor {
		readErr = t.readErr
	}
	t.mu.Unlock()
	diskErr := n.health.diskError()
	st.Hindered = leadErr != nil || diskErr != nil || readErr != nil
	for _, err := range []error{leadErr, diskErr, readErr, membershipErr} {
		if err != nil && st.Trouble == "" {
			st.Trouble = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
	}
}
