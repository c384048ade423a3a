package access

import (
	"cmp"
	"strings"
	"time"
)

const (
	// LoginPrefix is the prefix of every login. A login is the credential that a user gets from single sign-on, and is
	// sent like a token.
	LoginPrefix = "heddle_login_"
	// PersonSuffix is appended to the name of every single sign-on user. It contains a space, which token names cannot
	// contain.
	PersonSuffix = " (sso)"
)

// Logins verifies single sign-on logins.
type Logins interface {
	// FindLogin returns the owner of a login and its expiry time. Any error is shown to the client. For an expired
	// login, FindLogin still returns the owner's name.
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
