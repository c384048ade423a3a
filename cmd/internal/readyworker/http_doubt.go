package readyworker

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// statusOriginTimeout is Cloudflare's status for a server that has taken a call, but has not answered in time.
const statusOriginTimeout = 524

func onlyReads(method string) bool { return method == http.MethodGet || method == http.MethodHead }

// watchSending returns a context for a call, and a flag that is set once the call may have reached a server.
func watchSending(ctx context.Context) (context.Context, *atomic.Bool) {
	var isSent atomic.Bool
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { isSent.Store(true) }}), &isSent
}

// hidesOutcome reports whether a failed response leaves open what has become of the call. It comes from a gateway, or
// from the GET that follows a 303.
func hidesOutcome(req *http.Request, res *http.Response) bool {
	switch res.StatusCode {
	case http.StatusBadGateway, http.StatusGatewayTimeout, statusOriginTimeout:
		return true
	}
	return res.Request.Method != req.Method
}

// withDoubt says in an error and in its summary that the call may have run, unless it only reads. The account counts such errors.
func withDoubt(req *http.Request, err error) error {
	if onlyReads(req.Method) {
		return err
	}
	inDoubt := errcode.Attach(errcode.NoResponse, fmt.Errorf("%w; %s", err, errtext.CallMayHaveRun))
	return workerhook.WithSummary(inDoubt, summaryOf(err)+"; "+errtext.CallMayHaveRun)
}
