package sdkmail

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/mailtest"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the log of emails that are sent outside a handler
	goleak.VerifyTestMain(m)
}

// newMailer returns a mailer that is closed when the test ends.
func newMailer(t *testing.T, cfg Config) *Mailer {
	t.Helper()
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

func mailerFor(t *testing.T, addr string) *Mailer {
	t.Helper()
	return newMailer(t, Config{Addr: addr, Security: NoTLS, From: "Shop <shop@example.com>", StopWait: time.Minute})
}

// serveMail starts a real mail server, and returns it with a mailer for it.
func serveMail(t *testing.T, change ...func(*mailtest.Inbox, *smtp.Server)) (*mailtest.Inbox, *Mailer) {
	t.Helper()
	box := mailtest.ServeInbox(t, change...)
	return box, mailerFor(t, box.Addr)
}

// serveScript starts a scripted server, and returns it with a mailer that logs in to it.
func serveScript(t *testing.T, answer func(mailtest.Turn) string, extensions ...string) (*mailtest.Scripted, *Mailer) {
	t.Helper()
	s := mailtest.ServeScript(t, answer, extensions...)
	m := mailerFor(t, s.Addr)
	m.cfg.User, m.cfg.Password = "shop", "secret"
	return s, m
}

var hello = Message{To: []string{"ann@b.c"}, Text: "hello"}

// sendMany sends so many mails side by side.
func sendMany(t *testing.T, m *Mailer, n int) []error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { _, errs[i] = m.Send(t.Context(), hello) })
	}
	all.Wait()
	return errs
}

// heldBack returns the hold for which an attempt was put off, or nil.
func heldBack(err error) *hold {
	h, _ := errors.AsType[*hold](err)
	if h == nil || !uncounted(err) {
		return nil
	}
	return h
}

// uncounted reports whether an error begins with that of Snooze or Throttled.
func uncounted(err error) bool {
	return err != nil && (strings.HasPrefix(err.Error(), "snoozed for ") || strings.HasPrefix(err.Error(), "smtp is throttled for "))
}
