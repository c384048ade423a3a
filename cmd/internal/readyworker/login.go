package readyworker

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/wneessen/go-mail/smtp"
)

// authenticate logs in by a way that the server offers.
func (m mailer) authenticate(c *smtp.Client) error {
	if m.tokenFile != "" {
		token, err := os.ReadFile(m.tokenFile) // somebody else renews it
		if err != nil {
			return fmt.Errorf("--smtp-token-file: %w", err)
		}
		return c.Auth(smtp.XOAuth2Auth(m.user, strings.TrimSpace(string(token))))
	}
	_, offer := c.Extension("AUTH")
	offered := strings.Fields(strings.ToUpper(offer))
	unencrypted := m.security == "none" // check has seen to it that this is wanted
	for _, way := range []struct {
		name string
		auth smtp.Auth
	}{
		{"PLAIN", smtp.PlainAuth("", m.user, m.password, m.host(), unencrypted)},
		{"LOGIN", smtp.LoginAuth(m.user, m.password, m.host(), unencrypted)},
		{"CRAM-MD5", smtp.CRAMMD5Auth(m.user, m.password)},
		{"SCRAM-SHA-256", smtp.ScramSHA256Auth(m.user, m.password)},
	} {
		if slices.Contains(offered, way.name) {
			return c.Auth(way.auth)
		}
	}
	if offer == "" {
		return errors.New("it offers no login; leave out --smtp-user, or use the port for sending mail, which is often 587")
	}
	return fmt.Errorf("it offers to log in by %s, and the worker knows only PLAIN, LOGIN, CRAM-MD5 and SCRAM-SHA-256", offer)
}

// refusedLogin reports whether the server has refused the password or the token for good.
func (s *setback) refusedLogin() bool { return s.step == loggingIn && code(s) >= 500 }
