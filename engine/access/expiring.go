package access

import (
	"slices"
	"sync/atomic"
	"time"
)

// ExpiringToken is a token that has an expiry time.
type ExpiringToken struct {
	Name    string
	Scope   Scope
	Expires time.Time
	// AddedAfter is the last time this gate saw the token file without this token. It is zero if the token was already
	// in the file when the gate started.
	AddedAfter time.Time
	// LastUsed is the last time a caller presented the token to this gate, or zero if no caller has.
	LastUsed time.Time
	// HasSuccessor is true if a token of the same name is valid for longer. SuccessorFirstUsed is when a caller first
	// presented that successor to this gate, or zero.
	HasSuccessor       bool
	SuccessorFirstUsed time.Time
	// SuccessorAddedAfter is the AddedAfter of the successor.
	SuccessorAddedAfter time.Time
}

// ExpiringTokens returns the tokens in the file that have an expiry time, including expired tokens.
func (g *Gate) ExpiringTokens() (expiring []ExpiringToken) {
	tokens := g.cfg.Tokens
	if tokens == nil {
		return nil
	}
	tokens.reloadIfChanged()
	list := *tokens.list.Load()
	for i := range list {
		token := &list[i]
		if token.Expires.IsZero() {
			continue
		}
		history := tokens.historyOf(token)
		found := ExpiringToken{Name: token.Name, Scope: token.Scope, Expires: token.Expires, AddedAfter: history.addedAfter, LastUsed: timeOfUse(&history.lastUse)}
		successor := successorOf(token, list)
		if successor != nil {
			found.HasSuccessor = true
			found.SuccessorAddedAfter = tokens.historyOf(successor).addedAfter
			found.SuccessorFirstUsed = timeOfUse(&tokens.historyOf(successor).firstUse)
		}
		expiring = append(expiring, found)
	}
	return expiring
}

// tokenHistory is what a gate has seen of a token. It outlasts a change of the file.
type tokenHistory struct {
	addedAfter time.Time
	// firstUse and lastUse are Unix times, or 0.
	firstUse, lastUse atomic.Int64
}

// historyOf returns the history of a token that was read from the file.
func (t *Tokens) historyOf(token *Token) *tokenHistory {
	stored, _ := t.histories.Load(token.hash)
	return stored.(*tokenHistory)
}

// noteUse adds a call to the history of a token. Only the leader's histories lead to problems, so each engine also says in
// its log, once an hour, if it is shown a token that has been rotated.
func (t *Tokens) noteUse(token *Token, list []Token) {
	const hour = 60 * 60
	history := t.historyOf(token)
	now := time.Now().Unix()
	if history.lastUse.Load() == now { // so most calls write nothing that other cores have to fetch
		return
	}
	history.firstUse.CompareAndSwap(0, now)
	before := history.lastUse.Swap(now)
	if before/hour != now/hour && successorOf(token, list) != nil {
		t.log.Warn("a token that has been rotated is still in use; give the new token to the client that uses the old one", "name", token.Name, "expires", token.Expires)
	}
}

// successorOf returns a token of the same name that is valid for longer, or nil.
func successorOf(token *Token, list []Token) *Token {
	i := slices.IndexFunc(list, func(other Token) bool { return other.Name == token.Name && !other.HasExpired(token.Expires) })
	if token.Expires.IsZero() || i < 0 {
		return nil
	}
	return &list[i]
}

func timeOfUse(use *atomic.Int64) time.Time {
	if at := use.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}
