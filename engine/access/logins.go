package access

import (
	"cmp"
	"strings"
	"time"
)

const (
	// LoginPrefix begins every login. A login is what a person gets from single sign-on, and sends like a token.
	LoginPrefix = "heddle_login_"
	// PersonSuffix ends the name of everybody with a login. It has a space, which the name of a token cannot have.
	PersonSuffix = " (sso)"
)

// Logins checks the logins of single sign-on.
type Logins interface {
	// FindLogin returns whose a login is, and when it expires. The caller is told the error.
	// Of a login that has expired, it still returns the name.
	FindLogin(login string) (Caller, time.Time, error)
}

// HasTokens reports whether there is a token file.
func (g *Gate) HasTokens() bool { return g.cfg.Tokens != nil }

// findHolder returns the caller who has a token or a login.
func (g *Gate) findHolder(secret string) (Caller, error) {
	if g.cfg.Logins != nil && strings.HasPrefix(secret, LoginPrefix) {
		person, _, err := g.cfg.Logins.FindLogin(secret)
		if err != nil {
			return Caller{Name: cmp.Or(person.Name, Anonymous)}, err
		}
		return person, nil
	}
	if g.cfg.Tokens == nil {
		return Caller{Name: Anonymous}, errToken
	}
	return g.cfg.Tokens.find(secret)
}
