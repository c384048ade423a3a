package sso

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/engine/access"
)

// AuditedResponse is a ResponseWriter that records in the audit how a login has ended.
type AuditedResponse interface {
	RecordLogin(name string)
	RecordFailedLogin(reason string)
}

// Register adds the addresses that a browser passes while it logs in. The gate must ask FindLogin about logins.
func (s *Service) Register(mux *http.ServeMux, gate *access.Gate) {
	mux.HandleFunc("GET "+startPath, s.serveStart)
	mux.HandleFunc("GET "+callbackPath, func(w http.ResponseWriter, r *http.Request) { s.serveCallback(w, r, gate) })
}

// serveStart sends a browser to the provider.
func (s *Service) serveStart(w http.ResponseWriter, r *http.Request) {
	setPrivateHeaders(w)
	pending, err := newPendingLogin(r.URL.Query())
	if err != nil {
		s.refuse(w, http.StatusBadRequest, err)
		return
	}
	state := rand.Text()
	authURL, err := s.provider.authURL(r.Context(), state, pending)
	if err == nil {
		err = s.keepPending(w, r, state, pending)
	}
	if err != nil {
		s.fail(w, err)
		return
	}
	http.Redirect(w, r, authURL, http.StatusSeeOther)
}

// serveCallback receives a browser that comes back from the provider.
func (s *Service) serveCallback(w http.ResponseWriter, r *http.Request, gate *access.Gate) {
	setPrivateHeaders(w)
	query := r.URL.Query()
	pending, err := s.takePending(w, r, query.Get("state"))
	if err != nil {
		s.refuse(w, http.StatusBadRequest, err)
		return
	}
	if query.Has("error") {
		s.refuse(w, http.StatusBadRequest, fmt.Errorf("the identity provider rejected the login: %.60s %.300s", query.Get("error"), query.Get("error_description")))
		return
	}
	sources, err := s.provider.exchange(r.Context(), query.Get("code"), pending)
	if err != nil {
		s.fail(w, err)
		return
	}
	who, err := s.config.personOf(sources)
	if err != nil {
		s.refuse(w, http.StatusForbidden, err)
		return
	}
	isTerminal := pending.TerminalChallenge != ""
	if isTerminal {
		err = s.sendCode(w, r, who, pending)
	} else {
		err = s.admitBrowser(w, r, gate, who, pending.Next)
	}
	if err != nil {
		s.fail(w, err)
		return
	}
	if audited, ok := w.(AuditedResponse); ok {
		audited.RecordLogin(who.Name + access.PersonSuffix)
	}
	s.log.Info("person logged in", "name", who.Name+access.PersonSuffix, "role", s.config.Roles[who.Group].String(), "terminal", isTerminal)
}

// admitBrowser puts a login into the cookie that otherwise holds a token, and returns to the admin page.
func (s *Service) admitBrowser(w http.ResponseWriter, r *http.Request, gate *access.Gate, who person, next string) error {
	login, err := s.newLogin(who)
	if err != nil {
		return err
	}
	_, cookie, err := gate.Login(login, s.pageURL.EscapedPath(), s.pageURL.Scheme == "https")
	if err != nil {
		return err
	}
	cookie.MaxAge = int(s.config.LoginTTL.Seconds())
	http.SetCookie(w, cookie)
	http.Redirect(w, r, s.pageURL.String()+"/"+next, http.StatusSeeOther)
	return nil
}

// sendCode sends a code to the terminal on the browser's machine, or shows it to be copied.
func (s *Service) sendCode(w http.ResponseWriter, r *http.Request, who person, pending pendingLogin) error {
	code, err := s.signer.sign(codePurpose(pending.TerminalChallenge), who, time.Now().Add(codeTTL))
	if err != nil {
		return err
	}
	if pending.TerminalPort == 0 {
		s.showCode(w, who, code)
		return nil
	}
	terminal := fmt.Sprintf("http://127.0.0.1:%d/%s?code=%s", pending.TerminalPort, pending.TerminalChallenge, code)
	http.Redirect(w, r, terminal, http.StatusSeeOther)
	return nil
}

// refuse tells a person why they are not logged in.
func (s *Service) refuse(w http.ResponseWriter, status int, reason error) {
	s.logRefusal(status, reason)
	s.showRefusal(w, status, reason.Error())
}

// fail is like refuse for errors that strangers should not read. Its status is
// not 502 or 503, for which a proxy may take the engine out of service.
func (s *Service) fail(w http.ResponseWriter, err error) {
	s.logRefusal(http.StatusFailedDependency, err)
	s.showRefusal(w, http.StatusFailedDependency, "the identity provider did not respond as expected; "+
		"try again, or ask your Heddle administrator to check the engine's log")
}

// logRefusal logs only a few refusals of each status in a minute, since anybody can cause them.
func (s *Service) logRefusal(status int, reason error) {
	if turn := s.refusals.Say(http.StatusText(status)); turn.Say {
		s.log.Warn("login refused", "error", fmt.Sprintf("%.1500s", reason), "left_out", turn.Left)
	}
}
