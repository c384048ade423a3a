package sdkmail

import (
	"strings"
	"testing"
)

func TestErrorsOfNewNameTheirFields(t *testing.T) {
	const addr = "mail.example.com:587" // New does not connect.
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{}, `Config.Addr: ""`},
		{Config{Addr: "mail.example.com"}, `Config.Addr: "mail.example.com"`},
		{Config{Addr: ":587"}, `Config.Addr: ":587"`},
		{Config{Addr: "mail.example.com:"}, `Config.Addr: "mail.example.com:"`},
		{Config{Addr: addr, Security: "ssl"}, `Config.Security: "ssl"`},
		{Config{Addr: addr, CAFile: "missing.pem"}, "Config.CAFile: "},
		{Config{Addr: addr, CAFile: "config.go"}, "Config.CAFile: there is no PEM certificate"},
		{Config{Addr: addr, CAFile: "missing.pem", Security: NoTLS}, "Config.CAFile has no effect"},
		{Config{Addr: addr, Helo: "my worker"}, `Config.Helo: "my worker"`},
		{Config{Addr: addr, User: "ada", Security: NoTLS}, "Config.AllowPlaintext"},
		{Config{Addr: addr, TokenFile: "token"}, "Config.TokenFile needs Config.User"},
		{Config{Addr: addr, From: "me"}, `Config.From: "me"`},
		{Config{Addr: addr, From: "a@-ö-.c"}, `Config.From: "a@-ö-.c"`},
		{Config{Addr: addr, BounceTo: "me"}, `Config.BounceTo: "me"`},
		{Config{Addr: addr, Connections: -1}, "Config.Connections: -1"},
		{Config{Addr: addr, MailsPerConnection: -1}, "Config.MailsPerConnection: -1"},
	} {
		m, err := New(c.cfg)
		if m != nil || err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %s", c.cfg, err, c.want)
			continue
		}
		for line := range strings.Lines(err.Error()) {
			if !strings.HasPrefix(line, "Config.") {
				t.Errorf("%q does not begin with a field", line)
			}
		}
	}
}

func TestNewReturnsAllErrorsAtOnce(t *testing.T) {
	_, err := New(Config{Security: "ssl", CAFile: "missing.pem", From: "me", Connections: -1})
	if err == nil || strings.Count(err.Error(), "\n") != 4 {
		t.Errorf("want five errors: %v", err)
	}
}

func TestValidSettings(t *testing.T) {
	for _, cfg := range []Config{
		{Addr: "mail.example.com:587"},
		{Addr: "mail.example.com:465", Security: TLS, From: "Zoë <zoe@müller.example>", BounceTo: "<>", StopWait: -1},
		{Addr: "mail.example.com:25", Security: NoTLS, User: "ada", AllowPlaintext: true},
		{Addr: "[::1]:25", Security: NoTLS, User: "ada"},
	} {
		newMailer(t, cfg)
	}
}
