package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	testPassword = "secret"
	submitPath   = "/admin/heddle.v1.WorkflowService/Submit"
	progressPath = "/admin/heddle.v1.ProgressService/Get"
	// idleJob has no handler, so its progress never changes.
	idleJob = `{"submissions": [{"id": "%s", "job": {"kind": "idle"}}]}`
)

func TestManualShowsTheSameShutdown(t *testing.T) {
	source, sourceErr := os.ReadFile("web.go")
	manual, manualErr := os.ReadFile("../../docs/embedding.md")
	if err := errors.Join(sourceErr, manualErr); err != nil {
		t.Fatal(err)
	}
	_, function, found := strings.Cut(string(manual), "\nfunc serve(")
	function, _, _ = strings.Cut(function, "```")
	if !found || !strings.Contains(string(source), function) {
		t.Error("the function serve differs between web.go and docs/embedding.md")
	}
}

// Each replica is stopped under steady requests, with an open progress bar and a request that is still being sent.
func TestRestartsFailNoAcceptedRequest(t *testing.T) {
	postgres := pgtest.DSN(t)
	pgtest.Exec(t, postgres, tables)
	for range rounds.Of(2, 20) {
		startAndStop(t, postgres)
	}
}

func startAndStop(t *testing.T, postgres string) {
	site, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &browser{url: "http://" + site.Addr().String(), transport: &http.Transport{ExpectContinueTimeout: await.Patience}}
	defer b.transport.CloseIdleConnections()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		defer site.Close()
		if err := replica(ctx, postgres, site, testPassword); err != nil {
			t.Errorf("the replica returned %v", err)
		}
	})

	id := uid.New().String()
	enginetest.MustCallJSON(t, b.adminURL(), "WorkflowService/Submit", fmt.Sprintf(idleJob, id))
	seen := enginetest.MustCallJSON(t, b.adminURL(), "ProgressService/Get", fmt.Sprintf(`{"workflowId": %q}`, id))["seen"]
	poll := b.post(t.Context(), progressPath, strings.NewReader(fmt.Sprintf(`{"workflowId": %q, "seen": %q, "wait": "60s"}`, id, seen)))
	await.Receive(t, "the progress poll is accepted", poll.accepted)
	slowBody, slowSender := io.Pipe()
	defer slowSender.Close()
	slow := b.post(t.Context(), submitPath, slowBody)
	await.Receive(t, "the slow request is accepted", slow.accepted)
	var orders atomic.Int64
	for range 4 {
		running.Go(func() { b.orderUntilRefused(t, &orders) })
	}
	await.Until(t, "orders are placed", func() bool { return orders.Load() >= 20 })

	stop()
	if r := await.Receive(t, "the progress poll ends", poll.result); r.status != http.StatusServiceUnavailable {
		t.Errorf("the progress poll got %+v, want status 503", r)
	}
	fmt.Fprintf(slowSender, idleJob, uid.New())
	slowSender.Close()
	if r := await.Receive(t, "the slow request ends", slow.result); r.status != http.StatusOK || !strings.Contains(r.body, "created") {
		t.Errorf("the slow request got %+v", r)
	}
}

// browser sends requests to one replica.
type browser struct {
	url       string
	transport *http.Transport
}

func (b *browser) adminURL() string {
	return strings.Replace(b.url, "//", "//admin:"+testPassword+"@", 1) + "/admin"
}

// orderUntilRefused places orders until the server no longer accepts one.
func (b *browser) orderUntilRefused(t *testing.T, orders *atomic.Int64) {
	for {
		order := b.post(t.Context(), "/orders", strings.NewReader("item=Hat"))
		r := <-order.result
		if r.status != http.StatusSeeOther {
			if r.status != 0 || len(order.accepted) > 0 {
				t.Errorf("an accepted order got %+v", r)
			}
			return
		}
		orders.Add(1)
	}
}

// request is a request in progress.
type request struct {
	accepted chan struct{} // gets a value when the handler begins to read the body
	result   chan result
}

type result struct {
	status int
	body   string
	err    error
}

// post starts a request. It follows no redirect.
func (b *browser) post(ctx context.Context, path string, body io.Reader) request {
	r := request{accepted: make(chan struct{}, 1), result: make(chan result, 1)}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got100Continue: func() { r.accepted <- struct{}{} }})
	go func() { r.result <- b.roundTrip(ctx, path, body) }()
	return r
}

func (b *browser) roundTrip(ctx context.Context, path string, body io.Reader) result {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, b.url+path, body)
	if err != nil {
		return result{err: err}
	}
	req.SetBasicAuth("admin", testPassword)
	req.Header.Set("Expect", "100-continue")
	req.Header.Set("Content-Type", "application/json")
	if path == "/orders" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	res, err := b.transport.RoundTrip(req)
	if err != nil {
		return result{err: err}
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return result{status: res.StatusCode, body: string(text), err: err}
}
