package readyworker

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
		{ways: []string{"NTLM"}, err: "it offers to log in by NTLM"},
	} {
		box, m := serveMail(t, func(b *inbox, _ *smtp.Server) { b.ways, b.password = c.ways, "secret" })
		m.user, m.password, m.tokenFile = "ada", "secret", c.token
		_, err := m.send(t.Context(), letter{To: []string{"a@b.c"}, Text: "t"})
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%v: %v", c.ways, err)
		}
		if got := strings.Join(box.logins, ", "); got != c.want {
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
		{"", "it refuses --smtp-user and --smtp-password: 535 5.7.8 wrong password", 10 * time.Minute},
		{token, "it refuses the token in --smtp-token-file: 535 5.7.8 wrong password", time.Minute},
	} {
		box, m := serveMail(t, func(b *inbox, _ *smtp.Server) { b.ways, b.password = []string{"PLAIN", "XOAUTH2"}, "other" })
		m.user, m.password, m.tokenFile = "ada", "secret", c.token
		for _, err := range sendMany(t, m, 20) {
			if h := heldBack(err); h == nil || h.length != c.wait || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %s", err, c.says)
			}
		}
		if len(box.logins) != 1 {
			t.Errorf("%d logins", len(box.logins))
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
	for _, security := range []string{"starttls", "tls"} {
		box, m := serveMail(t, func(b *inbox, s *smtp.Server) {
			b.ways, b.password = []string{"PLAIN"}, "secret"
			s.TLSConfig, s.AllowInsecureAuth = &tls.Config{Certificates: web.TLS.Certificates}, false
			b.secure = security == "tls"
		})
		m.user, m.password, m.helo, m.security = "ada", "secret", "worker.example.com", security
		l := letter{To: []string{"a@b.c"}, Text: "t"}
		if _, err := m.send(t.Context(), l); err == nil || !strings.Contains(err.Error(), "--smtp-ca") || len(box.logins) > 0 {
			t.Errorf("%s, unknown certificate: %v, %q", security, err, box.logins)
		}
		m = flags(t, "--smtp-addr", m.addr, "--smtp-security", security, "--smtp-ca", ca, "--smtp-helo", m.helo,
			"--smtp-from", m.from, "--smtp-user", m.user, "--smtp-password", m.password).mail
		t.Cleanup(m.pool.close)
		if _, err := m.send(t.Context(), l); err != nil || len(box.logins) != 1 {
			t.Errorf("%s: %v, %q", security, err, box.logins)
		}
		if slices.ContainsFunc(box.hellos, func(name string) bool { return name != m.helo }) {
			t.Errorf("%s: greetings %q", security, box.hellos)
		}
	}
	_, m := serveMail(t)
	m.security = "starttls"
	if _, err := m.send(t.Context(), letter{To: []string{"a@b.c"}, Text: "t"}); err == nil || !strings.Contains(err.Error(), "it does not offer STARTTLS") {
		t.Errorf("a server without STARTTLS: %v", err)
	}
}

func TestGreeting(t *testing.T) {
	box, m := serveMail(t)
	l := letter{To: []string{"a@b.c"}, Text: "t"}
	if _, err := m.send(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	m.pool.close()
	m.helo = "worker.example.com"
	if _, err := m.send(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	if first := box.hellos[0]; first != "[127.0.0.1]" && !hostName.MatchString(first) || box.hellos[1] != "worker.example.com" {
		t.Errorf("greetings %q", box.hellos)
	}
}
