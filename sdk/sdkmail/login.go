package sdkmail

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/wneessen/go-mail/smtp"
)

// authenticate logs in by a way that the server offers.
func (m *Mailer) authenticate(c *connection) error {
	if m.cfg.TokenFile != "" {
		token, err := os.ReadFile(m.cfg.TokenFile) // somebody else renews it
		if err != nil {
			return m.cfg.errorf("Config.TokenFile: %w", err)
		}
		return c.Auth(smtp.XOAuth2Auth(m.cfg.User, strings.TrimSpace(string(token))))
	}
	offer := c.extensions["AUTH"]
	offered := strings.Fields(strings.ToUpper(offer))
	unencrypted := m.cfg.Security == NoTLS // New has seen to it that this is wanted
	for _, way := range []struct {
		name string
		auth smtp.Auth
	}{
		{"PLAIN", smtp.PlainAuth("", m.cfg.User, m.cfg.Password, m.host(), unencrypted)},
		{"LOGIN", smtp.LoginAuth(m.cfg.User, m.cfg.Password, m.host(), unencrypted)},
		{"CRAM-MD5", smtp.CRAMMD5Auth(m.cfg.User, m.cfg.Password)},
		{"SCRAM-SHA-256", smtp.ScramSHA256Auth(m.cfg.User, m.cfg.Password)},
	} {
		if slices.Contains(offered, way.name) {
			return c.Auth(way.auth)
		}
	}
	if offer == "" {
		return m.cfg.errorf("it does not support authentication; remove Config.User, or use the submission port, which is often 587")
	}
	return fmt.Errorf("it offers the authentication methods %s, but the mailer supports only PLAIN, LOGIN, CRAM-MD5 and SCRAM-SHA-256", offer)
}

// refusedLogin reports whether the server has refused the password or the token for good.
func (s *setback) refusedLogin() bool { return s.step == loggingIn && code(s) >= 500 }
