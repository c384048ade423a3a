package sdkmail

import (
	"crypto/tls"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/test/mailtest"
)

func TestLogsInAsTheServerOffers(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ways  []string
		token string
		want  string
		err   string
	}{
		{ways: []string{"LOGIN", "PLAIN"}, want: "PLAIN ada secret"},
		{ways: []string{"NTLM", "LOGIN"}, want: "LOGIN ada secret"},
		{ways: []string{"LOGIN", "XOAUTH2"}, token: token, want: "XOAUTH2 ada secret"},
		{ways: []string{"NTLM"}, err: "it offers the authentication methods NTLM"},
	} {
		box, m := serveMail(t, func(b *mailtest.Inbox, _ *smtp.Server) { b.Ways, b.Password = c.ways, "secret" })
		m.cfg.User, m.cfg.Password, m.cfg.TokenFile = "ada", "secret", c.token
		_, err := m.Send(t.Context(), Message{To: []string{"a@b.c"}, Text: "t"})
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%v: %v", c.ways, err)
		}
		if got := strings.Join(box.Logins, ", "); got != c.want {
			t.Errorf("%v: logins %q, want %q", c.ways, got, c.want)
		}
	}
}

// However many mails there are, a wrong password or token is tried once, and all of them wait.
func TestWrongLoginIsTriedOnce(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("expired"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		token, says string
		wait        time.Duration
	}{
		{"", "it refuses Config.User and Config.Password: 535 5.7.8 wrong password", 10 * time.Minute},
		{token, "it refuses the token in Config.TokenFile: 535 5.7.8 wrong password", time.Minute},
	} {
		box, m := serveMail(t, func(b *mailtest.Inbox, _ *smtp.Server) { b.Ways, b.Password = []string{"PLAIN", "XOAUTH2"}, "other" })
		m.cfg.User, m.cfg.Password, m.cfg.TokenFile = "ada", "secret", c.token
		for _, err := range sendMany(t, m, 20) {
			if h := heldBack(err); h == nil || h.length != c.wait || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %s", err, c.says)
			}
		}
		if len(box.Logins) != 1 {
			t.Errorf("%d logins", len(box.Logins))
		}
	}
}

// Nothing is sent before the connection is secured but the greeting, which has a
// real name both times.
func TestSecured(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, security := range []Security{StartTLS, TLS} {
		box, m := serveMail(t, func(b *mailtest.Inbox, s *smtp.Server) {
			b.Ways, b.Password = []string{"PLAIN"}, "secret"
			s.TLSConfig, s.AllowInsecureAuth = &tls.Config{Certificates: web.TLS.Certificates}, false
			b.Secure = security == TLS
		})
		m.cfg.User, m.cfg.Password, m.cfg.Helo, m.cfg.Security = "ada", "secret", "worker.example.com", security
		l := Message{To: []string{"a@b.c"}, Text: "t"}
		if _, err := m.Send(t.Context(), l); err == nil || !strings.Contains(err.Error(), "Config.CAFile") || len(box.Logins) > 0 {
			t.Errorf("%s, unknown certificate: %v, %q", security, err, box.Logins)
		}
		cfg := m.cfg
		cfg.CAFile = ca
		m = newMailer(t, cfg)
		if _, err := m.Send(t.Context(), l); err != nil || len(box.Logins) != 1 {
			t.Errorf("%s: %v, %q", security, err, box.Logins)
		}
		if slices.ContainsFunc(box.Hellos, func(name string) bool { return name != m.cfg.Helo }) {
			t.Errorf("%s: greetings %q", security, box.Hellos)
		}
	}
	_, m := serveMail(t)
	m.cfg.Security = StartTLS
	if _, err := m.Send(t.Context(), Message{To: []string{"a@b.c"}, Text: "t"}); err == nil || !strings.Contains(err.Error(), "it does not offer STARTTLS") {
		t.Errorf("a server without STARTTLS: %v", err)
	}
}

func TestGreeting(t *testing.T) {
	box, m := serveMail(t)
	l := Message{To: []string{"a@b.c"}, Text: "t"}
	if _, err := m.Send(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	m.Close()
	m = mailerFor(t, box.Addr)
	m.cfg.Helo = "worker.example.com"
	if _, err := m.Send(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	if first := box.Hellos[0]; first != "[127.0.0.1]" && !hostName.MatchString(first) || box.Hellos[1] != "worker.example.com" {
		t.Errorf("greetings %q", box.Hellos)
	}
}
