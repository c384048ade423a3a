package sso

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

const (
	// pendingTTL is how long somebody may take at the provider.
	pendingTTL = 15 * time.Minute
	// pendingPrefix and the parameter "state" are the name of a cookie. So several tabs can log in at once.
	pendingPrefix = "heddle_sso_"
	// maxPending and maxPendingBytes keep these cookies within the size of headers that proxies accept.
	maxPending      = 4
	maxPendingBytes = 1500
)

// pendingLogin is what a browser keeps for the engines while it is at the provider.
type pendingLogin struct {
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"`       // for PKCE between engine and provider
	Next     string `json:"next,omitempty"` // where to go afterwards, relative to the admin page

	TerminalChallenge string `json:"challenge,omitempty"` // set if the login is for a terminal
	TerminalPort      uint16 `json:"port,omitempty"`      // where the terminal listens on loopback; if 0, the person copies the code
}

// newPendingLogin reads the parameters of startPath.
func newPendingLogin(query url.Values) (pendingLogin, error) {
	pending := pendingLogin{Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	if next := query.Get("next"); staysOnPage(next) {
		pending.Next = next
	}
	if !query.Has("challenge") && !query.Has("port") {
		return pending, nil
	}
	pending.TerminalChallenge = query.Get("challenge")
	if hash, err := base64.RawURLEncoding.DecodeString(pending.TerminalChallenge); err != nil || len(hash) != sha256.Size {
		return pending, errors.New(`the challenge in this address is not valid; open the whole address that "heddle login" has printed`)
	}
	if query.Has("port") {
		port, err := strconv.ParseUint(query.Get("port"), 10, 16)
		if err != nil {
			return pending, fmt.Errorf(`the port %.10q is not valid; open the address that "heddle login" has printed`, query.Get("port"))
		}
		pending.TerminalPort = uint16(port)
	}
	return pending, nil
}

// staysOnPage reports whether a relative address leads to a part of the admin page.
func staysOnPage(next string) bool {
	u, err := url.Parse(next)
	if err != nil || u.IsAbs() || strings.HasPrefix(next, "/") || strings.Contains(u.Path, `\`) {
		return false
	}
	return !slices.Contains(strings.Split(u.Path, "/"), "..")
}

// keepPending sets the cookie of a pending login, and removes the oldest ones if there are too many.
func (s *Service) keepPending(w http.ResponseWriter, r *http.Request, state string, pending pendingLogin) error {
	name := pendingPrefix + state
	signed, err := s.signer.sign(name, pending, time.Now().Add(pendingTTL))
	if err != nil {
		return err
	}
	if len(signed) > maxPendingBytes && pending.Next != "" {
		pending.Next = ""
		return s.keepPending(w, r, state, pending)
	}
	earlier := slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, pendingPrefix) })
	for _, cookie := range earlier[:max(0, len(earlier)+1-maxPending)] { // browsers send the oldest first
		http.SetCookie(w, s.pendingCookie(cookie.Name, "", -1))
	}
	http.SetCookie(w, s.pendingCookie(name, signed, int(pendingTTL.Seconds())))
	return nil
}

// takePending returns the pending login with this state, and removes its cookie.
func (s *Service) takePending(w http.ResponseWriter, r *http.Request, state string) (pendingLogin, error) {
	var pending pendingLogin
	cookie, err := r.Cookie(pendingPrefix + state)
	if err != nil {
		return pending, errors.New("this login is no longer valid, or was started in another browser; allow cookies, and log in again")
	}
	http.SetCookie(w, s.pendingCookie(cookie.Name, "", -1))
	_, err = s.signer.verify(cookie.Name, cookie.Value, &pending)
	switch {
	case errors.Is(err, errExpired):
		return pending, errors.New("this login has taken too long; log in again")
	case err != nil:
		return pending, errors.New("this engine does not recognize the login; if that happens again, check that all engines have the same --oidc-login-secret")
	}
	return pending, nil
}

// pendingCookie is not strict about its site, because the browser has to send it when it comes from the provider.
func (s *Service) pendingCookie(name, value string, maxAgeSeconds int) *http.Cookie {
	return &http.Cookie{
		Name: name, Value: value, MaxAge: maxAgeSeconds, Path: s.pageURL.EscapedPath() + "/sso/",
		HttpOnly: true, Secure: s.pageURL.Scheme == "https", SameSite: http.SameSiteLaxMode,
	}
}
