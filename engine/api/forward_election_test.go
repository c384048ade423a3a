package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/forward"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/test/await"
)

// direct answers requests by a handler, without a network.
type direct struct {
	http.Handler
	fail error // instead
}

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if d.fail != nil {
		return nil, d.fail
	}
	w := httptest.NewRecorder()
	if r.Body == nil {
		r.Body = http.NoBody
	}
	d.ServeHTTP(w, r)
	res := w.Result()
	res.Request = r
	return res, nil
}

// lonely is the API of one node in a bubble, with a client of it.
func lonely(t *testing.T, l *leads, transport http.RoundTripper, opts ...connect.ClientOption) (*fake, clients) {
	t.Helper()
	f := &fake{workflow: ended, explain: &heddlev1.JobServiceExplainResponse{}, queues: []*heddlev1.Queue{{Name: "q"}}}
	deps := f.deps()
	deps.Routing = Routing{Node: "a", Leadership: l, Transport: transport}
	h, err := New(DefaultConfig(), deps)
	if err != nil {
		t.Fatal(err)
	}
	hc := &http.Client{Transport: direct{Handler: h}}
	return f, clients{
		workflows: heddlev1connect.NewWorkflowServiceClient(hc, "http://a", opts...),
		jobs:      heddlev1connect.NewJobServiceClient(hc, "http://a", opts...),
		queues:    heddlev1connect.NewQueueServiceClient(hc, "http://a", opts...),
		workers:   heddlev1connect.NewWorkerServiceClient(hc, "http://a", opts...),
	}
}

// Without a leader calls wait a bounded time, which is not the same for all,
// and are told when to come again. What needs none is answered at once.
func TestWithoutALeader(t *testing.T) {
	for name, opts := range protocols {
		if name == "grpc" || name == "grpc json" {
			continue // not without a network; TestLeaderDiesInTheMiddle has them
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, c := lonely(t, newLeads(LeaderLocation{}), nil, opts...)
				began := time.Now()
				var wg sync.WaitGroup
				took := make([]time.Duration, 20)
				for i := range took {
					wg.Go(func() {
						_, err := c.workers.Poll(t.Context(), poll())
						took[i] = time.Since(began)
						var e *connect.Error
						if !errors.As(err, &e) || e.Code() != connect.CodeUnavailable || e.Meta().Get("Retry-After") != "1" || e.Meta().Get(header.Doubt) != "" {
							t.Errorf("poll: %v", err)
						}
					})
				}
				wg.Wait()
				slices.Sort(took)
				if took[0] < forward.LeaderWait*3/4 || took[19] > forward.LeaderWait*5/4 || took[19]-took[0] < forward.LeaderWait/10 {
					t.Errorf("waited %v", took)
				}
				began = time.Now()
				check(t, "explain", unary(c.jobs.Explain, &heddlev1.JobServiceExplainRequest{Id: textID}), func(*heddlev1.JobServiceExplainResponse) bool { return true })
				check(t, "queues", unary(c.queues.List, &heddlev1.QueueServiceListRequest{}), func(*heddlev1.QueueServiceListResponse) bool { return true })
				check(t, "wait", unary(c.workflows.Wait, &heddlev1.WaitRequest{WorkflowId: textID}), func(r *heddlev1.WaitResponse) bool { return r.GetEnded() })
				check(t, "get", unary(c.workflows.Get, &heddlev1.GetRequest{WorkflowId: textID}), func(*heddlev1.GetResponse) bool { return true })
				check(t, "submit", unary(c.workflows.Submit, &heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{
					{Id: textID, Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: "k"}}}}}), func(*heddlev1.SubmitResponse) bool { return true })
				if d := time.Since(began); d != 0 {
					t.Errorf("waited %v for a leader that was not needed", d)
				}
			})
		})
	}
}

// Calls that wait go on when this node has come to lead: heartbeats at once,
// the others when it dispatches. A crowd does not come all at once.
func TestWaitingCallsGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeads(LeaderLocation{})
		_, c := lonely(t, l, nil)
		began := time.Now()
		var wg sync.WaitGroup
		var beat time.Duration
		wg.Go(func() {
			if _, err := c.workers.Heartbeat(t.Context(), connect.NewRequest(&heddlev1.HeartbeatRequest{Session: 11})); err != nil {
				t.Error(err)
			}
			beat = time.Since(began)
		})
		took := make([]time.Duration, 1000)
		for i := range took {
			wg.Go(func() {
				if _, err := c.workers.Poll(t.Context(), poll()); err != nil {
					t.Error(err)
				}
				took[i] = time.Since(began)
			})
		}
		time.Sleep(300 * time.Millisecond)
		l.set(LeaderLocation{Leads: true})
		time.Sleep(400 * time.Millisecond)
		l.set(LeaderLocation{Leads: true, Ready: true})
		wg.Wait()
		if beat < 300*time.Millisecond || beat > 350*time.Millisecond {
			t.Errorf("heartbeat after %v", beat)
		}
		slices.Sort(took)
		if took[0] < 700*time.Millisecond || took[999] > 700*time.Millisecond+2*forward.MaxSpread || took[999]-took[0] < 5*time.Millisecond {
			t.Errorf("polls from %v to %v", took[0], took[999])
		}
	})
}

// A leader that refuses the connection got nothing: the call waits for the
// next one.
func TestNextLeaderGetsWhatTheDeadOneDidNot(t *testing.T) {
	follower, leader := pair(t, nil)
	follower.set(LeaderLocation{API: "http://127.0.0.1:1"})
	follower.leads.mu.Lock()
	follower.leads.asked = make(chan struct{}, 10)
	follower.leads.mu.Unlock()
	answer := make(chan error, 1)
	go func() {
		_, err := dial(t, follower.URL).workflows.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: textID}))
		answer <- err
	}()
	await.Receive(t, "the question arrives", follower.leads.asked)
	follower.set(LeaderLocation{API: leader.URL})
	if err := await.Receive(t, "the answer comes", answer); err != nil {
		t.Error(err)
	}
	if got := leader.last(t); got != (command{"cancel", dag.Root, false, ""}) {
		t.Errorf("got %v", got)
	}
}

// A leader that has become mute keeps only calls that must not be made twice.
func TestDeposedLeaderIsLeft(t *testing.T) {
	release := make(chan struct{})
	old := newNode(t, "c", LeaderLocation{Leads: true, Ready: true}, nil)
	arrived := make(chan string, 10)
	old.hold = func(r *http.Request) {
		arrived <- r.URL.Path
		select {
		case <-release:
		case <-r.Context().Done():
		}
	}
	follower, leader := pair(t, nil)
	follower.set(LeaderLocation{API: old.URL})
	c := dial(t, follower.URL)
	polled, cancelled := make(chan error, 1), make(chan error, 1)
	go func() { _, err := c.workers.Poll(t.Context(), poll()); polled <- err }()
	go func() {
		_, err := c.workflows.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: textID}))
		cancelled <- err
	}()
	await.Receive(t, "a call arrives", arrived)
	await.Receive(t, "a call arrives", arrived)
	follower.set(LeaderLocation{}) // it may be the same again
	select {
	case err := <-polled:
		t.Fatalf("cut although nobody else leads: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	follower.set(LeaderLocation{API: leader.URL})
	if err := await.Receive(t, "the poll ends", polled); connect.CodeOf(err) != connect.CodeUnavailable {
		t.Errorf("poll: %v", err)
	}
	close(release)
	if err := await.Receive(t, "the cancel ends", cancelled); err != nil {
		t.Errorf("cancel: %v", err)
	}
	if len(leader.seen) != 0 {
		t.Errorf("at the new leader: %v", leader.seen)
	}
}
