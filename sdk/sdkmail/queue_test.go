package sdkmail

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// Each handler sends two emails. occupy takes the only connection for longer than queueWait, in the first call only.
func TestABusyMailerDoublesNoEmailOfAHandler(t *testing.T) {
	for name, c := range map[string]struct {
		handler func(send func() error, occupy func()) error
		calls   int
	}{
		"busy at the second": {func(send func() error, occupy func()) error {
			err := send()
			occupy()
			return errors.Join(err, send())
		}, 1},
		"busy at the first": {func(send func() error, occupy func()) error {
			occupy()
			return errors.Join(send(), send())
		}, 2},
		"concurrent": {func(send func() error, occupy func()) error {
			occupy()
			second := make(chan error)
			time.AfterFunc(queueWait/2, func() { second <- send() })
			return errors.Join(send(), <-second)
		}, 1},
	} {
		for place, register := range callers {
			synctest.Test(t, func(t *testing.T) {
				shop := startCampaign(t, 1, mailtest.At("", ""))
				m, s, calls := shop.workers[0], &scenario{Engine: sdktest.New(t)}, 0
				m.pool.connections = 1
				occupy := func() {
					if calls == 1 {
						taken, _, _ := m.pool.free(applicant{})
						time.AfterFunc(queueWait+time.Second, func() { m.pool.leave(taken) })
					}
				}
				s.newJob = register(s.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
					calls++
					return Receipt{}, c.handler(func() error {
						_, err := m.Send(ctx, msg)
						return err
					}, occupy)
				})
				run := s.submit(hello, 1)
				s.pass(time.Minute)
				if run.Outcome("") != heddle.Succeeded || shop.server.Mails() != 2 || calls != c.calls {
					t.Errorf("%s, %s: %v after %d calls and %d emails", name, place, run.Outcome(""), calls, shop.server.Mails())
				}
			})
		}
	}
}
