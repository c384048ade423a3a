package sso

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/heddle-io/heddle/engine/access"
)

// codeTTL is how long somebody has to bring a code from the browser to the terminal.
const codeTTL = 5 * time.Minute

const loginPurpose = "login"

// codePurpose ties a code to the terminal that has the verifier of this challenge, as PKCE does (RFC 7636).
func codePurpose(challenge string) string { return "code " + challenge }

// newLogin returns a login, which its holder sends like a token.
func (s *Service) newLogin(who person) (string, error) {
	signed, err := s.signer.sign(loginPurpose, who, time.Now().Add(s.config.LoginTTL))
	return access.LoginPrefix + signed, err
}

// FindLogin returns whose a login is, and when it expires.
func (s *Service) FindLogin(login string) (access.Caller, time.Time, error) {
	var who person
	expires, err := s.signer.verify(loginPurpose, strings.TrimPrefix(login, access.LoginPrefix), &who)
	role := s.config.Roles[who.Group]
	switch {
	case errors.Is(err, errExpired):
		return access.Caller{Name: who.Name + access.PersonSuffix}, expires, errors.New("the login has expired")
	case err != nil:
		return access.Caller{}, expires, errors.New("this engine does not recognize the login")
	case role == access.Nobody:
		return access.Caller{}, expires, fmt.Errorf("the group %q no longer has a role", who.Group)
	}
	return access.Caller{Name: who.Name + access.PersonSuffix, Role: role, Scope: s.config.scopeOf(who)}, expires, nil
}

// RedeemCode returns a login for the terminal for which a code was made.
func (s *Service) RedeemCode(code, verifier string) (login string, err error) {
	var who person
	_, err = s.signer.verify(codePurpose(oauth2.S256ChallengeFromVerifier(verifier)), code, &who)
	switch {
	case errors.Is(err, errExpired):
		return "", errors.New("the code has expired")
	case err != nil:
		return "", errors.New("the code is incomplete, or was made for another login")
	}
	return s.newLogin(who)
}
