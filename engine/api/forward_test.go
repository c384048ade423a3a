package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/internal/forward"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// leads is a Leadership of which the test says who leads.
type leads struct {
	mu      sync.Mutex
	place   *LeaderLocation
	changed chan struct{}
	end     context.CancelFunc
	asked   chan struct{} // nil, or receives at each look
}

func newLeads(p LeaderLocation) *leads {
	l := &leads{changed: make(chan struct{})}
	l.set(p)
	return l
}

// set names another leader, or another state of this node.
func (l *leads) set(p LeaderLocation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.place == nil || p.API != "" && p.API != l.place.API || p.Leads {
		if l.end != nil {
			l.end()
		}
		p.Term, l.end = context.WithCancel(context.Background())
	} else {
		p.Term = l.place.Term
	}
	l.place = &p
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leads) Leader() (*LeaderLocation, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked != nil {
		l.asked <- struct{}{}
	}
	return l.place, l.changed
}

// node is an engine of a cluster.
type node struct {
	*fake
	*leads
	*httptest.Server
	poll func(context.Context) error // instead of the fake's
	hold func(*http.Request)         // before a call is answered

	mu   sync.Mutex
	seen map[string]http.Header // of the calls, by path
}

// Poll implements Scheduler.
func (n *node) Poll(ctx context.Context, req raftsched.PollRequest) ([]raftsched.Grant, uint64, error) {
	if n.poll != nil {
		return nil, 5, n.poll(ctx)
	}
	return n.fake.Poll(ctx, req)
}

// Leader is that of the Scheduler.
func (n *node) Leader() (uint64, bool) { return n.fake.Leader() }

func h2c() *http.Transport {
	t := &http.Transport{Protocols: new(http.Protocols), DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext}
	t.Protocols.SetUnencryptedHTTP2(true)
	return t
}

// newNode runs a node with this place.
func newNode(t testing.TB, id string, p LeaderLocation, change func(*node, *http.Server)) *node {
	t.Helper()
	n := &node{fake: &fake{
		grants: []raftsched.Grant{grant(3)}, workflow: ended, graph: &heddlev1.GraphResponse{Groups: 3},
		explain: &heddlev1.JobServiceExplainResponse{State: heddlev1.State_STATE_BLOCKED},
		queues:  []*heddlev1.Queue{{Name: "bulk", Available: 5}},
		results: [][]*heddlev1.Result{{{Node: 3, Result: []byte("1")}}, {{Node: 4}}}, isBatch: true,
		commands: raftsched.Commands{Epoch: 5, Number: 8, Drain: true, Lost: []raftsched.HeldLease{{Job: uid.Job{Workflow: theID, Node: 3}, ID: 77}}},
	}, leads: newLeads(p), seen: make(map[string]http.Header)}
	transport := h2c()
	deps := n.deps()
	deps.Scheduler = n
	deps.Routing = Routing{Node: id, Leadership: n.leads, Transport: transport}
	config := DefaultConfig()
	config.Logger = slog.New(slog.DiscardHandler)
	h, err := New(config, deps)
	if err != nil {
		t.Fatal(err)
	}
	n.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.mu.Lock()
		n.seen[r.URL.Path] = r.Header.Clone()
		n.mu.Unlock()
		if n.hold != nil {
			n.hold(r)
		}
		h.ServeHTTP(w, r)
	}))
	n.Config.Protocols = new(http.Protocols)
	n.Config.Protocols.SetHTTP1(true)
	n.Config.Protocols.SetUnencryptedHTTP2(true)
	if change != nil {
		change(n, n.Config)
	}
	n.Start()
	t.Cleanup(func() {
		n.CloseClientConnections()
		n.Close()
		transport.CloseIdleConnections()
	})
	return n
}

// pair is a leader and another node.
func pair(t testing.TB, change func(leader *node, s *http.Server)) (follower, leader *node) {
	t.Helper()
	leader = newNode(t, "b", LeaderLocation{Leads: true, Ready: true}, change)
	members := "http://a,http://b"
	leader.set(LeaderLocation{Leads: true, Ready: true, Self: leader.URL, Members: members})
	return newNode(t, "a", LeaderLocation{API: leader.URL, Members: members}, nil), leader
}

var protocols = map[string][]connect.ClientOption{
	"connect": nil, "connect json": {connect.WithProtoJSON()}, "connect get": {connect.WithHTTPGet()},
	"grpc": {connect.WithGRPC()}, "grpc json": {connect.WithGRPC(), connect.WithProtoJSON()}, "grpc-web": {connect.WithGRPCWeb()},
}

// Any node takes any call: those that need the leader are answered there, all
// others where they arrive.
func TestAnyNodeTakesAnyCall(t *testing.T) {
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			follower, leader := pair(t, nil)
			c := dial(t, follower.URL, opts...)
			callWorkflows(t, c)
			callOthers(t, c)
			callStreams(t, c)
			got := slices.Sorted(maps.Keys(leader.seen))
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(follower.seen)), func(path string) bool { return answeredAnywhere(path) })
			if !slices.Equal(got, want) || len(want) < 18 {
				t.Errorf("at the leader:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
			for path, h := range leader.seen {
				if h.Get(header.Forwarded) != "a" || h.Get("X-Forwarded-For") != "127.0.0.1" {
					t.Errorf("%s came with %v", path, h)
				}
			}
		})
	}
}

// Plans and graphs depend on the release, so they must come from the engine that carries out commands and sends live counts.
func TestViewsComeFromALeaderOfAnotherRelease(t *testing.T) {
	follower, leader := pair(t, nil)
	follower.set(LeaderLocation{API: leader.URL, RunsOtherRelease: true})
	c := dial(t, follower.URL)
	callWorkflows(t, c)
	callOthers(t, c)
	for path := range follower.seen {
		if _, forwarded := leader.seen[path]; forwarded != (methods[path].servedBy != anyNode) {
			t.Errorf("%s: forwarded is %t", path, forwarded)
		}
	}
	if methods[heddlev1connect.BatchServiceFailuresProcedure].servedBy != methods[heddlev1connect.WorkflowServiceGraphProcedure].servedBy {
		t.Error("Failures takes the number of a card, so the same engine must answer it and Graph")
	}

	follower.set(LeaderLocation{API: "http://127.0.0.1:1", RunsOtherRelease: true})
	if _, err := c.workflows.Graph(t.Context(), connect.NewRequest(&heddlev1.GraphRequest{WorkflowId: theID.String()})); err != nil {
		t.Errorf("the follower should answer if the leader is unreachable: %v", err)
	}
}

func TestAnswersSayWhereTheLeaderIs(t *testing.T) {
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			follower, leader := pair(t, nil)
			open := func(n *node) *connect.Response[heddlev1.OpenSessionResponse] {
				res, err := dial(t, n.URL, opts...).workers.OpenSession(t.Context(), connect.NewRequest(&heddlev1.OpenSessionRequest{Worker: "w", Slots: 1}))
				if err != nil {
					t.Fatal(err)
				}
				return res
			}
			res := open(follower)
			if res.Msg.GetLeader() != leader.URL || res.Header().Get(header.Leader) != leader.URL || res.Header().Get(header.Members) != "http://a,http://b" {
				t.Errorf("by another node: %v, %v", res.Msg, res.Header())
			}
			res = open(leader)
			if res.Msg.GetLeader() != "" || res.Header().Get(header.Leader) != "" || res.Header().Get(header.Members) != "http://a,http://b" {
				t.Errorf("by the leader: %v, %v", res.Msg, res.Header())
			}
		})
	}
}

func poll() *connect.Request[heddlev1.PollRequest] {
	return connect.NewRequest(&heddlev1.PollRequest{Session: 11, Poll: 1, MaxJobs: 2, Kinds: []string{"send"}, Queues: []*heddlev1.QueueWeight{{Queue: "bulk"}}, Wait: durationpb.New(time.Minute)})
}

// parked is a poll that tells when it has begun and how it ended.
func parked() (poll func(context.Context) error, begun chan struct{}, ended chan error) {
	begun, ended = make(chan struct{}, 100), make(chan error, 100)
	return func(ctx context.Context) error {
		begun <- struct{}{}
		<-ctx.Done()
		ended <- context.Cause(ctx)
		return ctx.Err()
	}, begun, ended
}

func TestCancellationAndDeadlinesTravel(t *testing.T) {
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			follower, leader := pair(t, nil)
			var begun chan struct{}
			var ended chan error
			leader.poll, begun, ended = parked()
			c := dial(t, follower.URL, opts...)
			ctx, cancel := context.WithCancel(t.Context())
			answer := make(chan error, 1)
			go func() { _, err := c.workers.Poll(ctx, poll()); answer <- err }()
			await.Receive(t, "it begins", begun)
			cancel()
			if err := await.Receive(t, "the answer comes", answer); connect.CodeOf(err) != connect.CodeCanceled {
				t.Errorf("answer: %v", err)
			}
			if err := await.Receive(t, "it ends", ended); !errors.Is(err, context.Canceled) {
				t.Errorf("at the leader: %v", err)
			}
			// The leader keeps the time itself: it would hear of the caller's
			// hanging up as of a cancellation.
			ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			leader.poll = func(ctx context.Context) error {
				if _, limited := ctx.Deadline(); !limited {
					ended <- errors.New("no deadline")
					return nil
				}
				ended <- nil
				return nil
			}
			if _, err := c.workers.Poll(ctx, poll()); err != nil {
				t.Error(err)
			}
			if err := await.Receive(t, "it ends", ended); err != nil {
				t.Error(err)
			}
		})
	}
}

// A leader that goes away leaves its callers with an answer in their own
// protocol, whether theirs had begun or not.
func TestLeaderDiesInTheMiddle(t *testing.T) {
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			follower, leader := pair(t, nil)
			var begun chan struct{}
			leader.poll, begun, _ = parked()
			leader.workflow = func() *heddlev1.Workflow { return &heddlev1.Workflow{Id: textID} } // never ends
			c := dial(t, follower.URL, opts...)
			answer := make(chan error, 1)
			go func() { _, err := c.workers.Poll(t.Context(), poll()); answer <- err }()
			await.Receive(t, "it begins", begun)
			watch, err := c.workflows.Watch(t.Context(), connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: textID}))
			if err != nil {
				t.Fatal(err)
			}
			defer watch.Close()
			if !watch.Receive() {
				t.Fatal(watch.Err())
			}
			leader.CloseClientConnections()
			var e *connect.Error
			if err := await.Receive(t, "the answer comes", answer); !errors.As(err, &e) || e.Code() != connect.CodeUnavailable || !connect.IsWireError(err) || e.Meta().Get(header.Doubt) == "" {
				t.Errorf("poll: %v", err)
			}
			if watch.Receive() {
				t.Errorf("watch: goes on with %v", watch.Msg())
			}
			if err := watch.Err(); connect.CodeOf(err) != connect.CodeUnavailable || !connect.IsWireError(err) {
				t.Errorf("watch: %v", err)
			}
		})
	}
}

// A refusal that comes before the request was read whole is an answer like any
// other: none hangs because its caller has ceased to send.
func TestRefusedEarly(t *testing.T) {
	follower, leader := pair(t, nil)
	leader.set(LeaderLocation{API: follower.URL})
	c := dial(t, follower.URL)
	for range 500 {
		if _, err := c.workers.Poll(t.Context(), poll()); err == nil || !strings.Contains(err.Error(), forward.ErrOtherLeader.Error()) {
			t.Fatal(err)
		}
	}
}

// A request that is too large is refused where it arrives.
func TestTooLargeToPassOn(t *testing.T) {
	follower, leader := pair(t, nil)
	report := connect.NewRequest(&heddlev1.ReportRequest{Session: 1, Reports: []*heddlev1.AttemptReport{{Error: strings.Repeat("x", DefaultConfig().MaxRequest)}}})
	_, err := dial(t, follower.URL).workers.Report(t.Context(), report)
	if connect.CodeOf(err) != connect.CodeResourceExhausted || !strings.Contains(err.Error(), fmt.Sprint(DefaultConfig().MaxRequest)) {
		t.Errorf("report: %v", err)
	}
	if len(leader.seen) != 0 {
		t.Errorf("the leader saw %d calls", len(leader.seen))
	}
}

// What was passed on is not passed on again.
func TestNoLoops(t *testing.T) {
	follower, leader := pair(t, nil)
	follower.fake.workflow = nil
	leader.set(LeaderLocation{API: follower.URL}) // each takes the other for the leader
	c := dial(t, follower.URL)
	_, err := c.workers.Poll(t.Context(), poll())
	var e *connect.Error
	if !errors.As(err, &e) || e.Code() != connect.CodeUnavailable || e.Meta().Get(header.Doubt) != "" || e.Message() != forward.ErrOtherLeader.Error() {
		t.Errorf("poll: %v", err)
	}
	if len(follower.seen) != 1 || len(leader.seen) != 1 {
		t.Errorf("%d calls here, %d there", len(follower.seen), len(leader.seen))
	}
	// What the other node can answer, it does.
	if _, err := c.jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: textID})); err != nil {
		t.Errorf("explain: %v", err)
	}
}

// One connection carries only so many calls: there are as many as it takes. (A
// server must allow a hundred at least: so many are sent before it is heard.)
func TestThousandsOfPolls(t *testing.T) {
	const n = 300
	begun := make(chan struct{}, n)
	follower, leader := pair(t, func(_ *node, s *http.Server) { s.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: 100} })
	leader.poll = func(ctx context.Context) error {
		begun <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}
	c := dial(t, follower.URL)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() { _, _ = c.workers.Poll(ctx, poll()) })
	}
	for i := range n {
		await.Receive(t, fmt.Sprintf("poll %d arrives", i+1), begun)
	}
	cancel()
	wg.Wait()
}

// A transaction whose fate is unknown is told apart from one that did not
// happen.
func TestDoubtIsSaid(t *testing.T) {
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			f := &fake{err: fmt.Errorf("%w: %w", ErrUnavailable, model.ErrDoubt)}
			_, err := dial(t, serve(t, f, nil).URL, opts...).workflows.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: textID}))
			var e *connect.Error
			if !errors.As(err, &e) || e.Code() != connect.CodeUnavailable || e.Meta().Get(header.Doubt) != "1" {
				t.Errorf("got %v, %v", err, e.Meta())
			}
		})
	}
}
