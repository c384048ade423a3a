package engine

import (
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/test/await"
)

// After a rotation, the old token is a problem only while somebody still uses it, and only near its end.
func TestWhichTokensAreAProblem(t *testing.T) {
	t.Parallel()
	now := time.Now()
	const day = 24 * time.Hour
	var lines, secrets []string
	for _, token := range []struct {
		name   string
		left   time.Duration
		isUsed bool
	}{
		{"far", 30 * day, true}, {"near", 6 * day, true}, {"over", -time.Hour, true}, {"forgotten", -2 * day, false}, {"elsewhere", day, false},
		{"rotated", time.Hour, false}, {"rotated", 90 * day, true}, {"deploying", day, true}, {"deploying", 90 * day, false},
		{"left-behind", time.Hour, true}, {"left-behind", 90 * day, true},
	} {
		secret, line, err := access.Token{Name: token.name, Role: RoleWorker, Expires: now.Add(token.left)}.Issue()
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line)
		if token.isUsed {
			secrets = append(secrets, secret)
		}
	}
	e := &Engine{cfg: Config{Tokens: filepath.Join(t.TempDir(), "tokens")}}
	err := os.WriteFile(e.cfg.Tokens, []byte(strings.Join(lines, "\n")), 0o600)
	gate, gateErr := e.newGate()
	if err := errors.Join(err, gateErr); err != nil {
		t.Fatal(err)
	}
	e.gate = gate
	for _, secret := range secrets {
		_, _, _ = gate.Login(secret, "", false) // the expired one is refused
	}
	var got []string
	for _, expiry := range e.tokenExpiries(time.Now()) {
		got = append(got, expiry.Subject+map[bool]string{true: " if it submits"}[expiry.OnlyIfSubmitting])
	}
	if want := []string{"near", "over", "elsewhere if it submits", "left-behind"}; !slices.Equal(got, want) {
		t.Errorf("the tokens are %q, want %q", got, want)
	}
}

func TestWhenTheUseOfATokenIsAProblem(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	rotated := func(lastUse, firstUseOfSuccessor time.Time) access.ExpiringToken {
		return access.ExpiringToken{Expires: now.Add(6 * time.Hour), LastUsed: lastUse, HasSuccessor: true, SuccessorFirstUsed: firstUseOfSuccessor}
	}
	for name, c := range map[string]struct {
		token access.ExpiringToken
		want  bool
	}{
		"a short one in use":                 {access.ExpiringToken{AddedAfter: ago(time.Minute), Expires: now.Add(time.Hour), LastUsed: now}, false},
		"a short one that has done its work": {access.ExpiringToken{AddedAfter: ago(55 * time.Minute), Expires: now.Add(5 * time.Minute), LastUsed: ago(50 * time.Minute)}, false},
		"a short one in use near its end":    {access.ExpiringToken{AddedAfter: ago(5 * day), Expires: now.Add(time.Hour), LastUsed: ago(time.Hour)}, true},
		"a short one that is over":           {access.ExpiringToken{AddedAfter: ago(5 * day), Expires: ago(time.Hour), LastUsed: ago(2 * time.Hour)}, false},
		"a long one":                         {access.ExpiringToken{AddedAfter: ago(84 * day), Expires: now.Add(6 * day), LastUsed: ago(day)}, true},
		"a rotation with its deploy":         {rotated(ago(17*time.Hour), ago(17*time.Hour+20*time.Minute)), false},
		"a nightly script was forgotten":     {rotated(ago(9*time.Hour), ago(17*time.Hour)), true},
		"nobody has got the new one":         {rotated(ago(23*time.Hour), time.Time{}), true},
		"nobody uses either":                 {rotated(time.Time{}, time.Time{}), false},
	} {
		if _, got := expiryOfToken(c.token, now); got != c.want {
			t.Errorf("%s: it is a problem: %v", name, got)
		}
	}
}

func TestTheWarningOfARotatedTokenBeginsWithTheRotation(t *testing.T) {
	t.Parallel()
	now := time.Now()
	rotatedAt := now.Add(-time.Second)
	token := access.ExpiringToken{Expires: now.Add(time.Minute), LastUsed: now, HasSuccessor: true, SuccessorAddedAfter: rotatedAt}
	if expiry, matters := expiryOfToken(token, now); !matters || !expiry.WarnFrom.Equal(rotatedAt) {
		t.Errorf("it is a problem: %v, since %v; want true, since %v", matters, expiry.WarnFrom, rotatedAt)
	}
}

// An engine knows the life of a token that was added while it ran, and logs the use of a rotated one.
func TestTokensThatAreAddedLater(t *testing.T) {
	t.Parallel()
	inAnHour := time.Now().Add(time.Hour)
	oldSecret, old, oldErr := access.Token{Name: "web", Role: RoleOperator, Expires: inAnHour}.Issue()
	_, successor, successorErr := access.Token{Name: "web", Role: RoleOperator}.Issue()
	shortSecret, short, shortErr := access.Token{Name: "ci", Role: RoleOperator, Expires: inAnHour}.Issue()
	file := filepath.Join(t.TempDir(), "tokens")
	writeErr := os.WriteFile(file, []byte(old), 0o600)
	var log strings.Builder
	tokens, err := access.OpenTokens(file, slog.New(slog.NewTextHandler(&log, nil)))
	if err := errors.Join(oldErr, successorErr, shortErr, writeErr, err, os.WriteFile(file, []byte(old+"\n"+successor+"\n"+short), 0o600)); err != nil {
		t.Fatal(err)
	}
	e := &Engine{gate: access.NewGate(access.Config{Tokens: tokens})}
	await.Until(t, "the short token to be known", func() bool {
		_, _, err := e.gate.Login(shortSecret, "", false)
		return err == nil
	})
	if _, _, err := e.gate.Login(oldSecret, "", false); err != nil {
		t.Fatal(err)
	}
	if got := e.tokenExpiries(time.Now()); len(got) != 1 || got[0].Subject != "web" {
		t.Errorf("the expiries are %v, want that of web", got)
	}
	if strings.Count(log.String(), "has been rotated is still in use") != 1 {
		t.Errorf("the log is %q", log.String())
	}
}

func TestCertificateNearItsEndIsAProblem(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for _, c := range []struct {
		age, left time.Duration
		want      int
	}{{80 * day, 10 * day, 0}, {84 * day, 6 * day, 1}, {16 * time.Hour, 8 * time.Hour, 0}, {20 * time.Hour, 4 * time.Hour, 1}} {
		if got := certificateExpiries("a", now.Add(-c.age), now.Add(c.left), now); len(got) != c.want {
			t.Errorf("with %v of its life left after %v: %v", c.left, c.age, got)
		}
		if got := caExpiries(&x509.Certificate{NotBefore: now.Add(-c.age), NotAfter: now.Add(c.left)}, now); len(got) != c.want {
			t.Errorf("a CA with %v of its life left after %v: %v", c.left, c.age, got)
		}
	}
}
