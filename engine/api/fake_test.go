package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const textID = "01890a5d-ac96-774b-bcce-b302099a8057"

// theID is textID as a value.
var theID = func() uid.Workflow {
	id, err := wire.WorkflowID("", textID)
	if err != nil {
		panic(err)
	}
	return id
}()

// fake stands for everything behind the handlers. Its workflow has the job 3
// "render" in the batch 2 "emails" in the batch 1 "all".
type fake struct {
	mu     sync.Mutex
	err    error // of every call
	asked  []any // requests, in order
	leases []fsm.Lease
	subs   chan struct{} // receives at each Subscribe
	touch  chan struct{}
	end    chan struct{}

	submit    func([]model.Submission) []model.Submitted
	report    func([]model.Report) []model.Reported
	nodeState func(dag.ID) (heddlev1.State, []byte, string, bool)
	workflow  func() *heddlev1.Workflow
	job       func(uid.Job) *heddlev1.Job
	explain   *heddlev1.JobServiceExplainResponse
	queues    []*heddlev1.Queue
	results   [][]*heddlev1.Result
	isBatch   bool
	graph     *heddlev1.GraphResponse
	grants    []raftsched.Grant
	commands  raftsched.Commands
	suspended error
	notReady  bool
	serving   Serving
	full      []dispatch.Resource
	isolation dispatch.Isolation
	ahead     int
	reads     atomic.Int32
}

func (f *fake) ask(v any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, v)
	return f.err
}

// last gives the newest request.
func (f *fake) last(t *testing.T) any {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.asked) == 0 {
		t.Fatal("nothing was asked")
	}
	return f.asked[len(f.asked)-1]
}

func (f *fake) Workflow(context.Context, uid.Workflow) (*heddlev1.Workflow, error) {
	f.reads.Add(1)
	if f.workflow != nil {
		return f.workflow(), f.err
	}
	return &heddlev1.Workflow{
		Id: textID, Name: "campaign", State: heddlev1.State_STATE_RUNNING,
		Jobs:    &heddlev1.Counts{Total: 4, Available: 3, Succeeded: 1},
		Members: &heddlev1.Counts{Total: 2, Available: 1, Running: 1},
		Batches: []*heddlev1.Batch{
			{Node: 1, Name: "all", Members: &heddlev1.Counts{Total: 1, Running: 1}},
			{Node: 2, Parent: 1, Name: "emails", Members: &heddlev1.Counts{Total: 2, Available: 2}},
		},
	}, f.err
}

func (f *fake) Workflows(_ context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error) {
	return &heddlev1.ListResponse{NextPageToken: "next", Workflows: []*heddlev1.Workflow{
		{Id: textID, Jobs: &heddlev1.Counts{Total: 3, Available: 3}}}}, f.ask(req)
}

func (f *fake) Graph(_ context.Context, _ uid.Workflow, req *heddlev1.GraphRequest) (*heddlev1.GraphResponse, error) {
	return f.graph, f.ask(int(req.GetMaxCards()))
}

type nodesAsked struct {
	batch dag.ID
	req   *heddlev1.NodesRequest
}

func (f *fake) Nodes(_ context.Context, _ uid.Workflow, batch dag.ID, req *heddlev1.NodesRequest) (*heddlev1.NodesResponse, error) {
	return &heddlev1.NodesResponse{Jobs: []*heddlev1.Job{
		{WorkflowId: textID, Node: 3, State: heddlev1.State_STATE_AVAILABLE},
		{WorkflowId: textID, Node: 4, State: heddlev1.State_STATE_AVAILABLE}}}, f.ask(nodesAsked{batch, req})
}

func (f *fake) Job(_ context.Context, id uid.Job) (*heddlev1.Job, error) {
	if f.job != nil {
		return f.job(id), f.err
	}
	return &heddlev1.Job{Id: id.String(), WorkflowId: id.Workflow.String(), Node: id.Node, Batch: 2, Kind: "send", Queue: "bulk",
		State: heddlev1.State_STATE_AVAILABLE}, f.err
}

func (f *fake) Jobs(_ context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	return &heddlev1.JobServiceListResponse{NextPageToken: "next", Jobs: []*heddlev1.Job{
		{WorkflowId: textID, Node: 3, State: heddlev1.State_STATE_AVAILABLE},
		{WorkflowId: textID, Node: 4, State: heddlev1.State_STATE_AVAILABLE}}}, f.ask(req)
}

func (f *fake) Results(_ context.Context, q model.ResultsQuery, send func(*heddlev1.ResultsResponse) error) error {
	if err := f.ask(q.Path); err != nil {
		return err
	}
	for _, page := range f.results {
		if err := send(&heddlev1.ResultsResponse{Results: page, Batch: f.isBatch}); err != nil {
			return err
		}
	}
	return nil
}

func (f *fake) SharedResults(_ context.Context, reads []model.ResultRead) ([]*heddlev1.SharedResult, error) {
	return nil, f.ask(reads)
}

func (f *fake) BatchOf(ctx context.Context, id uid.Job) (dag.ID, error) {
	job, err := f.Job(ctx, id)
	return dag.ID(job.GetBatch()), err
}

func (f *fake) Resolve(_ context.Context, _ uid.Workflow, _ dag.ID, path string) (dag.ID, bool, error) {
	switch path {
	case "all":
		return 1, true, nil
	case "all/emails":
		return 2, true, nil
	case "all/emails/render":
		return 3, false, nil
	case "other":
		return 9, true, nil
	}
	return 0, false, errors.Join(model.ErrNotFound, errors.New(path))
}

func (f *fake) NodeState(_ context.Context, _ uid.Workflow, node dag.ID) (*heddlev1.WaitResponse, error) {
	f.reads.Add(1)
	if f.nodeState == nil {
		return &heddlev1.WaitResponse{State: heddlev1.State_STATE_SUCCEEDED, Result: []byte(`7`), Ended: true}, f.err
	}
	state, result, text, ended := f.nodeState(node)
	return &heddlev1.WaitResponse{State: state, Result: result, Error: text, Ended: ended}, f.err
}

func (f *fake) Explain(context.Context, uid.Job) (*heddlev1.JobServiceExplainResponse, error) {
	return f.explain, f.err
}

func (f *fake) CountJobsAhead(_ context.Context, _ uid.Job, most int) (int, error) {
	return min(f.ahead, most), f.err
}

func (f *fake) Find(context.Context, string) (uid.Workflow, bool, error) {
	return uid.Workflow{}, false, f.err
}

func (f *fake) Replace(_ context.Context, holder uid.Workflow, _ *model.Submission) (uid.Workflow, error) {
	return holder, f.err
}

func (f *fake) Queues(context.Context) ([]*heddlev1.Queue, error) { return f.queues, f.err }

func (f *fake) Submit(_ context.Context, subs []model.Submission) []model.Submitted {
	_ = f.ask(subs)
	if f.submit != nil {
		return f.submit(subs)
	}
	out := make([]model.Submitted, len(subs))
	for i := range subs {
		out[i] = model.Submitted{ID: subs[i].ID, Created: !subs[i].Repeat, Nodes: int32(len(subs[i].Nodes)), Err: f.err}
	}
	return out
}

func (f *fake) SubmitStream(_ context.Context, header model.Submission, next func() (*model.Chunk, error)) (model.Submitted, error) {
	for {
		chunk, err := next()
		if errors.Is(err, io.EOF) {
			return model.Submitted{ID: header.ID, Created: true, Nodes: int32(len(header.Nodes))}, f.ask(header)
		}
		if err != nil {
			return model.Submitted{}, errors.New("rolled back")
		}
		header.Nodes = append(header.Nodes, chunk.Nodes...)
		header.Edges = append(header.Edges, chunk.Edges...)
	}
}

func (f *fake) OpenSession(_ context.Context, w raftsched.Worker) (uint64, uint64, error) {
	return 11, 5, f.ask(w.Name + " " + w.Process)
}

func (f *fake) CloseSession(_ context.Context, session, closed uint64) error {
	return f.ask([2]uint64{session, closed})
}

func (f *fake) Poll(_ context.Context, req raftsched.PollRequest) ([]raftsched.Grant, uint64, error) {
	return f.grants, 5, f.ask(req)
}

func (f *fake) Heartbeat(_ context.Context, hb raftsched.Heartbeat) (raftsched.Commands, error) {
	return f.commands, f.ask(hb)
}

func (f *fake) Leader() (uint64, bool) { return 5, true }
func (f *fake) Suspended() error       { return f.suspended }
func (f *fake) Ready() bool            { return !f.notReady }
func (f *fake) Now() int64             { return 1_700_000_000_000_000 }

func (f *fake) Leased(uid.Workflow) []fsm.Lease {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leases
}

func (f *fake) LeaseOf(job uid.Job) (fsm.Lease, string, bool) {
	for _, l := range f.Leased(job.Workflow) {
		if l.Job == job {
			return l, "w1", true
		}
	}
	return fsm.Lease{}, "", false
}

func (f *fake) Running() map[string]int        { return map[string]int{"bulk": 2} }
func (f *fake) Serving(string, string) Serving { return f.serving }

func (f *fake) Isolation(uid.Job, *heddlev1.Job) (dispatch.Isolation, error) { return f.isolation, nil }
func (f *fake) Name(uint64) string                                           { return "w" }
func (f *fake) KeptBackBy(*heddlev1.Job) ([]dispatch.Resource, error)        { return f.full, nil }

func (f *fake) Report(_ context.Context, session uint64, reports []model.Report) []model.Reported {
	_ = f.ask(session)
	if f.report != nil {
		return f.report(reports)
	}
	out := make([]model.Reported, len(reports))
	for i := range out {
		out[i].Verdict = model.Written
	}
	return out
}

// command is what a Commander was asked.
type command struct {
	what string
	node dag.ID
	flag bool
	text string
}

func (f *fake) Append(_ context.Context, req Append) (dag.ID, int32, bool, error) {
	return 40, int32(len(req.Chunk.Nodes)), true, f.ask(req)
}

func (f *fake) AppendPart(_ context.Context, part *model.Part, _ *LeaseRef) error { return f.ask(part) }

func (f *fake) AwaitUpdates(context.Context, uid.Workflow) error { return nil }

func (f *fake) Cancel(ctx context.Context, _ uid.Workflow, node dag.ID, force bool) (model.Cancelled, error) {
	return model.Cancelled{}, f.ask(command{"cancel", node, force, access.Note(ctx)})
}

func (f *fake) Retry(ctx context.Context, id uid.Workflow, retry model.Retry) (model.Repaired, error) {
	switch node := retry.Nodes[0]; {
	case retry.From != nil:
		return model.Repaired{Jobs: 1}, f.ask(command{"retry from", node, retry.Downstream, retry.From.Call})
	case len(retry.Cancel) > 0:
		return model.Repaired{Jobs: 0}, f.ask(retry.Cancel)
	case len(retry.Args) > 0:
		return model.Repaired{Jobs: 1}, f.ask(uid.Job{Workflow: id, Node: int32(node)})
	default:
		return model.Repaired{Jobs: 6}, f.ask(command{"retry", node, retry.Downstream, access.Note(ctx)})
	}
}

// Stopping fails, so every test of Cancel shows that a stored cancel is answered all the same.
func (f *fake) Stopping(context.Context, uid.Workflow, dag.ID) (*heddlev1.CancelResponse, error) {
	return nil, context.DeadlineExceeded
}

func (f *fake) DryRun(*model.Plan) Commands { return f }

func (f *fake) DryRunNow(*model.Plan) Commands { return f }

func (f *fake) DismissMark(context.Context, uid.Workflow, dag.ID) error { return nil }

func (f *fake) Dismiss(ctx context.Context, _ uid.Workflow, d model.Dismissal) (model.Repaired, error) {
	return model.Repaired{}, f.ask(command{"dismiss", d.Node, false, string(d.Result) + " " + access.Note(ctx)})
}

func (f *fake) Signal(_ context.Context, job uid.Job, s model.Signal) (model.Signalled, error) {
	return model.Signalled{State: heddlev1.State_STATE_BLOCKED}, f.ask(command{"signal", dag.ID(job.Node), s.Reject != "", s.Name + " " + string(s.Value) + s.Reject})
}

func (f *fake) Link(_ context.Context, job uid.Job, _ []byte, madeFor string) error {
	return f.ask(command{"link", dag.ID(job.Node), false, madeFor})
}

func (f *fake) LeaveOut(ctx context.Context, _ uid.Workflow, req model.LeaveOut) (model.LeftOut, error) {
	return model.LeftOut{Running: []int32{3}}, f.ask(command{"leave out", req.Jobs[0], false, access.Note(ctx)})
}

func (f *fake) LeftOutKeys(_ context.Context, _ uid.Workflow, keys []string) ([]string, error) {
	return keys, nil
}

func (f *fake) Rerun(ctx context.Context, _ uid.Workflow, rerun model.Rerun) (model.Repaired, error) {
	return model.Repaired{Jobs: 1}, f.ask(command{"rerun", rerun.Nodes[0], len(rerun.Args) > 0, access.Note(ctx)})
}

func (f *fake) GiveUp(ctx context.Context, _ uid.Workflow, node dag.ID) error {
	return f.ask(command{"give up", node, false, access.Note(ctx)})
}

func (f *fake) NoteHandlerWait(_ context.Context, _ uid.Job, awaited dag.ID) error {
	return f.ask(command{"handler wait", awaited, false, ""})
}

func (f *fake) Seal(_ context.Context, _ uid.Workflow, node dag.ID) error {
	return f.ask(command{"seal", node, false, ""})
}

func (f *fake) SetPaused(_ context.Context, id uid.Workflow, paused bool) error {
	return f.ask(command{"pause", 0, paused, id.String()})
}

func (f *fake) ResumeCluster(context.Context) (string, error) { return "", nil }

func (f *fake) SetQueuePaused(_ context.Context, queue string, paused bool) error {
	return f.ask(command{"pause queue", 0, paused, queue})
}

func (f *fake) DeleteFlow(ctx context.Context, id uid.Workflow) (int, error) {
	return 1, f.Delete(ctx, id)
}

// fakeFlows has no chains.
type fakeFlows struct{ Flows }

func (fakeFlows) LastRun(_ context.Context, id uid.Workflow) (uid.Workflow, error) { return id, nil }

func (f *fake) Delete(_ context.Context, id uid.Workflow) error {
	return f.ask(command{"delete", 0, false, id.String()})
}

func (f *fake) RunNow(_ context.Context, job uid.Job) error {
	return f.ask(command{"run now", dag.ID(job.Node), false, job.Workflow.String()})
}

func (f *fake) Drain(_ context.Context, session uint64) error {
	return f.ask(command{"drain", dag.ID(session), false, ""})
}

func (f *fake) SubscribeToMessage(id uid.Workflow, _ model.MessageKey) Subscription {
	return f.Subscribe(id)
}

func (f *fake) Subscribe(uid.Workflow) Subscription {
	if f.subs != nil {
		f.subs <- struct{}{}
	}
	return Subscription{Touched: f.touch, Ended: f.end, Stop: func() {}}
}

func (f *fake) deps() Deps {
	return Deps{Flows: fakeFlows{}, Reader: f, Submitter: f, Scheduler: f, Completer: f, Commander: f, Watcher: f, Views: fakePages{f: f}, Live: fakePages{f: f}, Sessions: fakePages{f: f},
		Ping: func(context.Context) error { return f.err }}
}

// service gives the workflow service over the fake, without HTTP.
func (f *fake) service() *workflowService {
	return &workflowService{errors: errorInterceptor{slog.New(slog.DiscardHandler)}, limits: wire.DefaultLimits(), scheduler: f, reader: f, views: fakePages{f: f}, submitter: f, commander: f, watcher: f, waits: newWaitReads(),
		campaigns: &campaigns{jobs: &jobService{reader: f}}}
}

// grant gives the grant of a job of the workflow.
func grant(node int32) raftsched.Grant {
	job := uid.Job{Workflow: theID, Node: node}
	return raftsched.Grant{
		Lease: fsm.Lease{Job: job, ID: 77, Session: 11},
		Row:   dispatch.Row{Job: job, Priority: 2, Attempt: 1, MaxAttempts: 10, Batch: 2, Name: "render", Args: []byte(`{}`), RunAt: 1_700_000_000_000_000},
		Route: dispatch.Route{ID: 1, Queue: "bulk", Kind: "send"},
	}
}

// serve runs the API over a fake.
func serve(t testing.TB, f *fake, change func(*Config, *Deps)) *httptest.Server {
	t.Helper()
	config, deps := DefaultConfig(), f.deps()
	config.Logger = slog.New(slog.DiscardHandler)
	if change != nil {
		change(&config, &deps)
	}
	h, err := New(config, deps)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s
}

// clients are the clients of all services under one protocol.
type clients struct {
	workflows heddlev1connect.WorkflowServiceClient
	jobs      heddlev1connect.JobServiceClient
	queues    heddlev1connect.QueueServiceClient
	workers   heddlev1connect.WorkerServiceClient
}

func dial(t testing.TB, url string, opts ...connect.ClientOption) clients {
	t.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	c := &http.Client{Transport: transport, Timeout: await.Patience}
	return clients{
		workflows: heddlev1connect.NewWorkflowServiceClient(c, url, opts...),
		jobs:      heddlev1connect.NewJobServiceClient(c, url, opts...),
		queues:    heddlev1connect.NewQueueServiceClient(c, url, opts...),
		workers:   heddlev1connect.NewWorkerServiceClient(c, url, opts...),
	}
}

// ended is a workflow that is over.
func ended() *heddlev1.Workflow {
	return &heddlev1.Workflow{Id: textID, State: heddlev1.State_STATE_SUCCEEDED, FinishedAt: timestamppb.Now()}
}

func (f *fake) Holders(string, int) ([]raftsched.Holder, error) { return nil, nil }

func (f *fake) Holding(uid.Job) (raftsched.Holder, []string, error) {
	return raftsched.Holder{}, nil, nil
}

func (f *fake) CancelCalls(_ context.Context, lease LeaseRef, _ []dag.ID) error {
	return f.ask(command{"cancel calls", dag.ID(lease.Job.Node), false, ""})
}

func (f *fake) MoveUnread(_ context.Context, move model.UnreadMove) (int, error) {
	return len(move.Numbers), f.ask(command{"move unread", dag.ID(move.From.Node), false, move.Signal})
}

func (f *fake) LastResult(context.Context, LeaseRef, string, string) (*heddlev1.LastResultResponse, error) {
	return &heddlev1.LastResultResponse{}, nil
}

func (f *fake) Post(_ context.Context, p model.Post) model.Posted {
	return model.Posted{Run: p.To.Workflow, Err: f.ask(command{"post", dag.ID(p.To.Node), false, p.Signal + " " + string(p.Value)})}
}

func (fakePages) HasNotification(context.Context, []uid.Workflow) (bool, error) { return false, nil }
