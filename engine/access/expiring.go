package access

import (
	"slices"
	"sync/atomic"
	"time"
)

// ExpiringToken is a token that has an end.
type ExpiringToken struct {
	Name    string
	Scope   Scope
	Expires time.Time
	// LastUsed is when this gate has last been shown the token. It is zero if it never has.
	LastUsed time.Time
	// HasSuccessor is true if a token of the same name is valid for longer.
	HasSuccessor bool
}

// ExpiringTokens returns the tokens of the file that have an end, also if that has passed.
func (g *Gate) ExpiringTokens() (expiring []ExpiringToken) {
	tokens := g.cfg.Tokens
	if tokens == nil {
		return nil
	}
	tokens.renew()
	list := *tokens.list.Load()
	for i := range list {
		token := &list[i]
		if token.Expires.IsZero() {
			continue
		}
		succeeds := func(other Token) bool { return other.Name == token.Name && !other.HasExpired(token.Expires) }
		found := ExpiringToken{Name: token.Name, Scope: token.Scope, Expires: token.Expires, HasSuccessor: slices.ContainsFunc(list, succeeds)}
		if at := tokens.lastUseOf(token).Load(); at != 0 {
			found.LastUsed = time.Unix(at, 0)
		}
		expiring = append(expiring, found)
	}
	return expiring
}

// lastUseOf returns where the last use of a token is noted. That outlasts a change of the file.
func (t *Tokens) lastUseOf(token *Token) *atomic.Int64 {
	stored, isKnown := t.lastUsed.Load(token.hash)
	if !isKnown {
		stored, _ = t.lastUsed.LoadOrStore(token.hash, new(atomic.Int64))
	}
	return stored.(*atomic.Int64)
}
