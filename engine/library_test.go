//go:build slow

package engine

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// Profiles are served on their own port only.
func TestPprof(t *testing.T) {
	t.Parallel()
	e, _ := newEngine(t, func(c *Config) { c.Pprof = "127.0.0.1:0" })
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	if code, body := HTTPGet(t, "http://"+e.server.pprofListener.Addr().String()+"/debug/pprof/"); code != http.StatusOK || !strings.Contains(body, "goroutine") {
		t.Errorf("profiles: %d %s", code, body)
	}
	if code, _ := HTTPGet(t, "http://"+e.Addr()+"/debug/pprof/"); code != http.StatusNotFound {
		t.Errorf("profiles on the API's port: %d", code)
	}
}

// Long calls do not keep an engine from stopping; they are told to come again.
func TestStopEndsLongCalls(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	session, err := c.OpenSession(t.Context(), connect.NewRequest(&heddlev1.OpenSessionRequest{Worker: "w", Slots: 1, Process: "p"}))
	if err != nil {
		t.Fatal(err)
	}
	id := c.Put(Lone("nobody", "", nil))[0]
	watch, err := c.Watch(t.Context(), connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	if !watch.Receive() { // it is under way
		t.Fatal(watch.Err())
	}
	ends := make(chan error, 3)
	go func() {
		for watch.Receive() {
		}
		ends <- watch.Err()
	}()
	go func() {
		_, err := c.Poll(t.Context(), connect.NewRequest(&heddlev1.PollRequest{
			Session: session.Msg.GetSession(), Poll: 1, MaxJobs: 1, Queues: []*heddlev1.QueueWeight{{Queue: "default"}}, Kinds: []string{"other"}, Wait: durationpb.New(time.Minute),
		}))
		ends <- err
	}()
	go func() {
		_, err := c.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: id, Timeout: durationpb.New(time.Minute)}))
		ends <- err
	}()
	begin := time.Now()
	stopEngine(t, e)
	if d := time.Since(begin); d >= drainTimeout {
		t.Errorf("the stop took %s: it waited for the long calls", d)
	}
	for range 3 {
		if err := await.Receive(t, "a call ends", ends); connect.CodeOf(err) != connect.CodeUnavailable {
			t.Errorf("a long call ended with %v, want unavailable", err)
		}
	}
}
