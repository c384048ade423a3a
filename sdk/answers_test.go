package heddle

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
)

// What an engine answers is told with the operation and its kind, each once, and
// without places in requests that callers do not know of.
func TestAnswersAreToldOnce(t *testing.T) {
	for _, c := range []struct {
		op      string
		code    connect.Code
		message string
		want    string
		is      error
	}{
		{"get workflow", connect.CodeNotFound, "workflow w: not found", "get workflow: workflow w: not found", ErrNotFound},
		{"cancel", connect.CodeNotFound, "cancel workflow w: not found", "cancel workflow w: not found", ErrNotFound},
		{"retry", connect.CodeFailedPrecondition, "retry node w/1: refused: job 1 has not ended", "retry node w/1: refused: job 1 has not ended", ErrRefused},
		{"wait", connect.CodeInvalidArgument, "workflow_id: is no id", "wait: invalid: workflow_id: is no id", ErrInvalid},
		{"submit", connect.CodeInvalidArgument, "submissions[17].job.args: 9 bytes", "submit: invalid: job.args: 9 bytes", ErrInvalid},
		{"submit", connect.CodeInvalidArgument, "submissions[17] is odd", "submit: invalid: submissions[17] is odd", ErrInvalid},
		{"submit", connect.CodeUnimplemented, "no such method", "submit: unimplemented: no such method", nil},
		{"wait", connect.CodeDeadlineExceeded, "context deadline exceeded", "wait: context deadline exceeded", context.DeadlineExceeded},
		{"wait", connect.CodeCanceled, "context canceled", "wait: context canceled", context.Canceled},
	} {
		err := callerr.FromConnect(c.op, connect.NewWireError(c.code, errors.New(c.message)))
		if err.Error() != c.want || c.is != nil && !errors.Is(err, c.is) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

// Whatever stands at an address that is no engine's, the error names it.
func TestAnErrorNamesTheAddress(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "no", http.StatusMethodNotAllowed)
	}))
	srv.Config.Protocols = new(http.Protocols)
	srv.Config.Protocols.SetUnencryptedHTTP2(true)
	srv.Start()
	defer srv.Close()
	c, err := NewClient(ClientConfig{Addrs: []string{strings.Replace(srv.URL, "//", "//ann:secret@", 1) + "/elsewhere"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for what, err := range map[string]error{
		"submit":      func() error { _, err := c.Submit(t.Context(), noop.Job(None{})); return err }(),
		"pause queue": c.PauseQueue(t.Context(), "q"),
	} {
		if err == nil || !strings.Contains(err.Error(), "/elsewhere: no Heddle API at this address; check the path (the server returned 405 Method Not Allowed: no)") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A request that no engine reads, for its size, is the caller's mistake: trying
// again later will not help.
func TestTooLargeIsInvalid(t *testing.T) {
	wf := NewWorkflow("wf")
	wf.Add(noop.Job(None{}))
	wf.Add(greet.Job("long", JobOptions{Name: "big"}))
	for want, w := range map[string]Work{
		`: job of kind "test.greet" has 7 bytes of arguments`:      greet.Job("hello"),
		`node "big" of kind "test.greet" has 6 bytes of arguments`: wf,
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPeer()
			p.onSubmit = func(context.Context, *heddlev1.SubmitRequest) (*heddlev1.SubmitResponse, error) {
				return nil, connect.NewError(connect.CodeResourceExhausted, errors.New("message size 9 is larger than configured max 4"))
			}
			c, _, done := serve(t, ClientConfig{}, p)
			defer done()
			_, err := c.Submit(t.Context(), w)
			if !errors.Is(err, ErrInvalid) || errors.Is(err, ErrOverloaded) || !strings.HasSuffix(err.Error(), want) {
				t.Errorf("%v, want %s", err, want)
			}
		})
	}
}

// Without a context nothing is sent.
func TestNoContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeer()
		c, _, done := serve(t, ClientConfig{}, p)
		defer done()
		var none context.Context
		for what, err := range map[string]error{
			"submit":       func() error { _, err := c.Submit(none, noop.Job(None{})); return err }(),
			"get workflow": func() error { _, err := c.Run("w").Get(none); return err }(),
		} {
			if !errors.Is(err, ErrInvalid) || err.Error() != what+": invalid: context: nil" {
				t.Errorf("%s: %v", what, err)
			}
		}
		synctest.Wait()
		if len(p.submits) != 0 {
			t.Errorf("%d were sent", len(p.submits))
		}
	})
}
