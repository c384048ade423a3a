package api

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// failure runs a handler and gives its error.
func failure[Req, Res any](call func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) error {
	_, err := call(context.Background(), connect.NewRequest(req))
	return err
}

func TestRequestsAreChecked(t *testing.T) {
	f := &fake{}
	w := f.service()
	j := &jobService{reader: f, scheduler: f}
	q := &queueService{reader: f, scheduler: f, commander: f}
	s := &workerService{limits: wire.DefaultLimits(), sessionTTL: time.Second, scheduler: f, completer: f, flows: fakeFlows{}}
	long := strings.Repeat("x", 201)
	poll := func(change func(*heddlev1.PollRequest)) *heddlev1.PollRequest {
		m := &heddlev1.PollRequest{Session: 1, Poll: 1, MaxJobs: 1, Kinds: []string{"k"}, Queues: []*heddlev1.QueueWeight{{Queue: "q"}}}
		change(m)
		return m
	}
	lease := &heddlev1.LeaseRef{WorkflowId: make([]byte, 16), Node: 3, Lease: 7, Session: 1}
	own := &heddlev1.LeaseRef{WorkflowId: theID[:], Node: 3, Lease: 7, Session: 1}
	for _, c := range []struct {
		err  error
		want string
	}{
		{failure(w.Get, &heddlev1.GetRequest{}), `workflow_id: is empty`},
		{failure(w.Get, &heddlev1.GetRequest{WorkflowId: "7"}), `workflow_id: "7" is not a workflow id, which is a UUID`},
		{failure(w.List, &heddlev1.ListRequest{PageSize: 501}), `page_size: 501 is not in 1..500`},
		{failure(w.List, &heddlev1.ListRequest{PageSize: -1}), `page_size: -1 is not in 1..500`},
		{failure(w.List, &heddlev1.ListRequest{States: []heddlev1.State{99}}), `states: 99 is not a state`},
		{failure(w.List, &heddlev1.ListRequest{States: []heddlev1.State{0}}), `states: 0 is not a state`},
		{failure(w.List, &heddlev1.ListRequest{Name: long}), `name: 201 bytes are over the limit of 200`},
		{failure(w.Graph, &heddlev1.GraphRequest{WorkflowId: textID, MaxCards: 2001}), `max_cards: 2001 is not in 1..2000`},
		{failure(w.Nodes, &heddlev1.NodesRequest{WorkflowId: textID, Batch: "all/emails/render"}), `batch: "all/emails/render" is not a batch`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID}), `graph.nodes: is empty`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Key: long, Graph: oneJob()}), `key: 201 bytes are over the limit of 200`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Batch: "all/emails/render", Graph: oneJob()}), `batch: "all/emails/render" is not a batch`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Key: "k", Lease: lease, Graph: oneJob()}), `lease.workflow_id: 00000000-0000-0000-0000-000000000000 does not match the request's workflow_id; a job can only append to its own workflow`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Key: "k", Lease: &heddlev1.LeaseRef{}, Graph: oneJob()}), `lease.workflow_id: has 0 bytes, but an id has 16`},
		{failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Lease: own, Graph: oneJob()}), `key: is empty; a running job needs a key to add nodes, so that a retry of the job does not add duplicates`},
		{failure(w.Wait, &heddlev1.WaitRequest{WorkflowId: textID, Timeout: durationpb.New(time.Hour)}), `timeout: 1h0m0s is longer than 10m0s`},
		{failure(w.Cancel, &heddlev1.CancelRequest{WorkflowId: textID, Path: "all", Node: 1}), `node: 1 cannot be combined with the path "all"; set only one of them`},
		{failure(w.Cancel, &heddlev1.CancelRequest{WorkflowId: textID, Node: -1}), `node: -1 is negative`},
		{failure(w.Signal, &heddlev1.SignalRequest{WorkflowId: textID}), `path: is required unless the node field is set; to send a message to a flow, use Post instead`},
		{failure(w.Signal, &heddlev1.SignalRequest{WorkflowId: textID, Node: 1, ValueJson: "{"}), `value_json: is not JSON; look at byte 1 of its 1`},
		{failure(w.Signal, &heddlev1.SignalRequest{WorkflowId: textID, Node: 1, ValueJson: "1", Reject: "no"}), `reject: cannot be combined with a value; set only one of them`},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID}), `path: is required unless the node field is set`},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID, Node: 1, Result: make([]byte, 1<<20+1)}), `result: 1048577 bytes are over the limit of 1048576`},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID, Node: 1, ResultJson: "{"}), `result_json: is not JSON; look at byte 1 of its 1`},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID, Node: 1, Result: []byte("1"), ResultJson: "1"}), `result_json: cannot be combined with result; set only one of them`},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID, Node: 1, ResultJson: strings.Repeat("1", 1<<20+1)}), `result_json: 1048577 bytes are over the limit of 1048576`},
		{failure(w.LeaveOut, &heddlev1.LeaveOutRequest{WorkflowId: textID}), `nodes: is required unless the keys field is set`},
		{failure(w.LeaveOut, &heddlev1.LeaveOutRequest{WorkflowId: textID, Nodes: []int32{0}}), `nodes: has 0; job numbers start at 1`},
		{failure(w.LeaveOut, &heddlev1.LeaveOutRequest{WorkflowId: textID, Nodes: make([]int32, 2001)}), `nodes: has 2001 jobs, but at most 2000 are allowed; make several calls`},
		{failure(w.LeaveOut, &heddlev1.LeaveOutRequest{WorkflowId: textID, Keys: []string{"a b"}}), `keys: has "a b"; a key has 1 to 64 bytes, and no spaces`},
		{failure(w.LeaveOut, &heddlev1.LeaveOutRequest{WorkflowId: textID, Nodes: []int32{1}, OnlyAsk: true}), `only_ask: cannot be combined with nodes; set only one of them`},
		{failure(w.Exclude, &heddlev1.ExcludeRequest{WorkflowId: textID, Recipient: " "}), `recipient: is empty; give an email address or a row ID`},
		{failure(w.Exclude, &heddlev1.ExcludeRequest{WorkflowId: textID, Recipient: "a@x.de, b@x.de"}), `recipient: "a@x.de, b@x.de" is not a single address; give one address, without punctuation around it`},
		{failure(w.Exclude, &heddlev1.ExcludeRequest{WorkflowId: textID, Recipient: "a@x.de."}), `recipient: "a@x.de." is not a single address; give one address, without punctuation around it`},
		{failure(w.DeliveryReport, &heddlev1.DeliveryReportRequest{WorkflowId: textID, PageToken: "-1"}), `page_token: "-1" is not a page token; use the next_page_token of the previous page`},
		{failure(w.DeliveryReport, &heddlev1.DeliveryReportRequest{WorkflowId: textID, Status: "sent"}),
			`status: "sent" is not a status; use one of ["left out" "succeeded" "dismissed" "failed" "cancelled" "skipped" "open" "in doubt"]`},
		{failure(w.FindRows, &heddlev1.FindRowsRequest{}), `name: is empty`},
		{failure(w.HoldRows, &heddlev1.HoldRowsRequest{Name: "n", Rows: []string{"~"}}), `rows: has "~"; a row hash has 24 lowercase hexadecimal digits`},
		{failure(w.Delete, &heddlev1.DeleteRequest{}), `workflow_id: is empty`},
		{failure(q.Pause, &heddlev1.QueueServicePauseRequest{}), `queue: is empty`},
		{failure(j.Get, &heddlev1.JobServiceGetRequest{Id: textID + "/x"}), `id: "` + textID + `/x" is not a job id, which has the form <workflow id>/<node>`},
		{failure(j.List, &heddlev1.JobServiceListRequest{WorkflowId: new("x")}), `workflow_id: "x" is not a workflow id, which is a UUID`},
		{failure(j.List, &heddlev1.JobServiceListRequest{Kind: new(long)}), `kind: 201 bytes are over the limit of 200`},
		{failure(s.OpenSession, &heddlev1.OpenSessionRequest{Slots: 1}), `worker: is empty`},
		{failure(s.OpenSession, &heddlev1.OpenSessionRequest{Worker: "w", Slots: 1, Ttl: durationpb.New(2 * time.Hour)}), `ttl: 2h0m0s is longer than 1h0m0s`},
		{failure(s.OpenSession, &heddlev1.OpenSessionRequest{Worker: "w"}), `slots: 0 is not in 1..100000`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Session = 0 })), `session: is 0; open a session first`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Poll = 0 })), `poll: is 0; polls are numbered from 1`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.MaxJobs = 10_001 })), `max_jobs: 10001 is not in 1..10000`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Kinds = nil })), `kinds: 0 kinds are not in 1..10000`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Kinds = []string{"k", ""} })), `kinds[1]: is empty`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Queues = nil })), `queues: 0 queues are not in 1..1000`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Queues = append(m.Queues, &heddlev1.QueueWeight{}) })), `queues[1].queue: is empty`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Queues = append(m.Queues, &heddlev1.QueueWeight{Queue: "q"}) })), `queues[1].queue: "q" is named twice`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) {
			m.Queues = append(m.Queues, &heddlev1.QueueWeight{Queue: "r", Weight: 2})
		})), `queues[1].weight: 2: give all queues a weight, or none`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Queues[0].Weight = -1 })), `queues[0].weight: -1 is not in 0..1000000`},
		{failure(s.Poll, poll(func(m *heddlev1.PollRequest) { m.Wait = durationpb.New(2 * time.Minute) })), `wait: 2m0s is longer than 1m0s`},
		{failure(s.Report, &heddlev1.ReportRequest{}), `session: is 0; open a session first`},
		{failure(s.Heartbeat, &heddlev1.HeartbeatRequest{Session: 1, Held: []*heddlev1.HeldLease{{Node: 1}}}), `held[0].workflow_id: has 0 bytes, but an id has 16`},
		{failure(s.CloseSession, &heddlev1.CloseSessionRequest{}), `session: is 0; open a session first`},
	} {
		if c.err == nil || c.err.Error() != c.want {
			t.Errorf("got  %v\nwant %s", c.err, c.want)
		}
		if !errors.Is(c.err, model.ErrInvalid) {
			t.Errorf("%v does not wrap model.ErrInvalid", c.err)
		}
	}
	if len(f.asked) != 0 {
		t.Errorf("a request at fault went through: %v", f.asked)
	}
}

// A stream at fault says what is wrong with it, not that it was rolled back.
func TestSubmitStreamIsChecked(t *testing.T) {
	header := func(s *heddlev1.Submission) *heddlev1.SubmitStreamRequest {
		return &heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Header{Header: s}}
	}
	chunk := func(g *heddlev1.Graph) *heddlev1.SubmitStreamRequest {
		return &heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Chunk{Chunk: g}}
	}
	bad := oneJob()
	bad.Nodes[0].GetJob().Priority = 9
	c := dial(t, serve(t, &fake{}, nil).URL)
	for _, x := range []struct {
		send []*heddlev1.SubmitStreamRequest
		want string
	}{
		{nil, `header: is missing: the stream is empty`},
		{[]*heddlev1.SubmitStreamRequest{chunk(oneJob())}, `header: is missing: it must be the first message`},
		{[]*heddlev1.SubmitStreamRequest{header(&heddlev1.Submission{Name: "a/b"})}, `header.name: "a/b" contains a slash, which separates the names of a path`},
		{[]*heddlev1.SubmitStreamRequest{header(&heddlev1.Submission{}), header(&heddlev1.Submission{})}, `chunk: is missing: every message after the header must be a chunk`},
		{[]*heddlev1.SubmitStreamRequest{header(&heddlev1.Submission{}), chunk(oneJob()), chunk(bad)}, `graph.nodes[1].job.priority: 9 is not in 0..4`},
		{[]*heddlev1.SubmitStreamRequest{header(&heddlev1.Submission{}), chunk(oneJob())}, `last: is missing: the stream ended before its last chunk`},
		{[]*heddlev1.SubmitStreamRequest{header(&heddlev1.Submission{})}, `last: is missing: the stream ended before its last chunk`},
	} {
		stream := c.workflows.SubmitStream(t.Context())
		for _, m := range x.send {
			if stream.Send(m) != nil {
				break // answered already
			}
		}
		_, err := stream.CloseAndReceive()
		var e *connect.Error
		if !errors.As(err, &e) || e.Code() != connect.CodeInvalidArgument || e.Message() != x.want {
			t.Errorf("got  %v\nwant %s", err, x.want)
		}
	}
}

func TestCommandsReachTheirNode(t *testing.T) {
	f := &fake{}
	w := f.service()
	q := &queueService{reader: f, scheduler: f, commander: f}
	for _, c := range []struct {
		err  error
		want command
	}{
		{failure(w.Cancel, &heddlev1.CancelRequest{WorkflowId: textID, Path: "all/emails", Force: true, Note: "too many"}), command{"cancel", 2, true, "too many"}},
		{failure(w.Cancel, &heddlev1.CancelRequest{WorkflowId: textID}), command{"cancel", 0, false, ""}},
		{failure(w.Retry, &heddlev1.RetryRequest{WorkflowId: textID, Node: 3, Downstream: true, Note: "mended"}), command{"retry", 3, true, "mended"}},
		{failure(w.Signal, &heddlev1.SignalRequest{WorkflowId: textID, Path: "all/emails/render", Signal: "paid", ValueJson: "5"}), command{"signal", 3, false, "paid 5"}},
		{failure(w.Signal, &heddlev1.SignalRequest{WorkflowId: textID, Node: 4, Reject: "no"}), command{"signal", 4, true, " no"}},
		{failure(w.Dismiss, &heddlev1.DismissRequest{WorkflowId: textID, Path: "all/emails/render", Result: []byte("1"), Note: "by hand"}), command{"dismiss", 3, false, "1 by hand"}},
		{failure(w.Rerun, &heddlev1.RerunRequest{WorkflowId: textID, Node: 2, ArgsJson: "1", Note: "fixed"}), command{"rerun", 2, true, "fixed"}},
		{failure(w.GiveUp, &heddlev1.GiveUpRequest{WorkflowId: textID, Node: 2, Note: "gone"}), command{"give up", 2, false, "gone"}},
		{failure(w.Seal, &heddlev1.SealRequest{WorkflowId: textID, Path: "all"}), command{"seal", 1, false, ""}},
		{failure(w.Pause, &heddlev1.PauseRequest{WorkflowId: textID}), command{"pause", 0, true, textID}},
		{failure(w.Resume, &heddlev1.ResumeRequest{WorkflowId: textID}), command{"pause", 0, false, textID}},
		{failure(w.Delete, &heddlev1.DeleteRequest{WorkflowId: textID}), command{"delete", 0, false, textID}},
		{failure(q.Pause, &heddlev1.QueueServicePauseRequest{Queue: "bulk"}), command{"pause queue", 0, true, "bulk"}},
		{failure(q.Resume, &heddlev1.QueueServiceResumeRequest{Queue: "bulk"}), command{"pause queue", 0, false, "bulk"}},
	} {
		if c.err != nil {
			t.Errorf("%v: %v", c.want, c.err)
		}
		if f.asked[0] != any(c.want) {
			t.Errorf("got %v, want %v", f.asked[0], c.want)
		}
		f.asked = f.asked[1:]
	}
	if err := failure(w.Cancel, &heddlev1.CancelRequest{WorkflowId: textID, Path: "nowhere"}); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("got %v", err)
	}
}

func TestAppend(t *testing.T) {
	f := &fake{}
	w := f.service()
	g := oneJob()
	g.Nodes[0].After = []*heddlev1.ParentRef{{Path: "all/emails/render"}}
	own := &heddlev1.LeaseRef{WorkflowId: theID[:], Node: 3, Lease: 7, Session: 11}
	if err := failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Key: "k", Lease: own, Graph: g}); err != nil {
		t.Fatal(err)
	}
	got := f.last(t).(Append)
	if got.ID != theID || got.Batch != 2 || got.Key != "k" || got.Lease == nil || got.Lease.ID != 7 || got.Lease.Session != 11 || got.Lease.Job.Node != 3 {
		t.Errorf("got %+v", got)
	}
	if len(got.Chunk.Edges) != 1 || got.Chunk.Edges[0] != (dag.Edge{Parent: 3, Child: -1, On: dag.Succeeded}) {
		t.Errorf("got edges %v", got.Chunk.Edges)
	}
	if err := failure(w.Append, &heddlev1.AppendRequest{WorkflowId: textID, Graph: oneJob()}); err != nil {
		t.Fatal(err)
	}
	if got := f.last(t).(Append); got.Batch != dag.Root || got.Lease != nil {
		t.Errorf("got %+v", got)
	}
}
