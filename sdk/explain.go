package heddle

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Reason is one reason why a job is not running.
type Reason struct {
	// Code is a fixed text to branch on: "ended", "running", "parents", "batch",
	// "time", "workflow paused", "queue paused", "no worker for this queue", "no
	// worker for this kind", "limit", "no free slot", "no leader", "dispatching", "ahead" (other
	// jobs of the same kind, key and resources come first), "overdue" (a handler has overrun
	// its time limit and keeps its place), "deadlock" (the jobs that fill a limit are waiting,
	// one of them for this job), "runs alone" (the job has lost its worker twice or more), "worker held back"
	// (a worker is kept free for such a job), "flow" (a flow waits for calls, messages or a time; the reasons
	// of those calls follow, each after its name), "stuck" (the rounds of a flow fail through its code; the ways out follow),
	// "cancel waits" (for a stuck flow), "mark" (what became of the work of a flow) or, of a batch or workflow that waits for [Run.Seal], "open".
	Code string
	// Text is the same in a sentence, with names.
	Text string
	// Nodes are the numbers of the nodes that the job is waiting for, at most 100.
	Nodes []int
}

// String returns the sentence.
func (r Reason) String() string { return r.Text }

// Explain says why the job at the path is not running. For a batch or, with the
// empty path, a workflow, it explains some of the jobs in it: those that are due
// if there are any, one of each queue and kind. It also names every full or closed
// resource that holds due jobs back, the one that will do so longest first.
func (r *Run) Explain(ctx context.Context, path string) ([]Reason, error) {
	c, err := r.client()
	if err != nil {
		return nil, err
	}
	w, err := c.workflow(ctx, "explain", r.id)
	if err != nil {
		return nil, err
	}
	if w.GetFlow() && stateOf(w.GetState()).Outcome() == Succeeded { // it may have begun anew
		last, err := r.last(ctx)
		if err != nil {
			return nil, err
		} else if last.id != r.id {
			return last.Explain(ctx, path)
		}
	}
	jobs, err := c.explained(ctx, w, path)
	if err != nil {
		return nil, err
	}
	var all []Reason
	told := make(map[string]bool)
	for _, id := range jobs {
		res, err := call(ctx, c, "explain", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.JobServiceExplainResponse, error) {
			return message(rpc.API(e).Jobs.Explain(ctx, connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id})))
		})
		if err != nil {
			return nil, err
		}
		for _, m := range res.GetReasons() {
			if told[m.GetText()] {
				continue
			}
			told[m.GetText()] = true
			reason := Reason{Code: m.GetCode(), Text: m.GetText()}
			for _, n := range m.GetNodes() {
				reason.Nodes = append(reason.Nodes, int(n))
			}
			all = append(all, reason)
		}
	}
	if len(all) == 0 {
		return withoutJobs(w, path), nil
	}
	return c.withHolds(ctx, w, path, all)
}

// withHolds puts all resources that hold back jobs of a batch in the place of those that hold back the explained ones.
func (c *Client) withHolds(ctx context.Context, w *heddlev1.Workflow, path string, reasons []Reason) ([]Reason, error) {
	req := &heddlev1.BatchServiceForecastRequest{WorkflowId: w.GetId()}
	if inside := within(w.GetBatches(), path); path != "" && len(inside) > 0 {
		req.Node = inside[0].GetNode()
	} else if path != "" || w.GetFlow() || w.GetJobs().GetAvailable() < 2 {
		return reasons, nil
	}
	res, err := call(ctx, c, "explain", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.BatchServiceForecastResponse, error) {
		res, err := message(rpc.API(e).Batches.Forecast(ctx, connect.NewRequest(req)))
		if rpc.IsUnknownMethod(err) {
			return &heddlev1.BatchServiceForecastResponse{}, nil
		}
		return res, err
	})
	if err != nil {
		return nil, err
	}
	var holds []Reason
	at := slices.IndexFunc(reasons, func(r Reason) bool { return r.Code == "limit" })
	for _, h := range res.GetHolds() {
		if h.GetFull() && h.GetDue() > 0 {
			holds = append(holds, Reason{Code: "limit", Text: h.GetText()})
			reasons = slices.DeleteFunc(reasons, func(r Reason) bool {
				return r.Code == "limit" && strings.Contains(" "+r.Text+" ", " "+h.GetResource()+" ")
			})
		}
	}
	if at < 0 {
		at = len(reasons)
	}
	return slices.Insert(reasons, at, holds...), nil
}

// withoutJobs explains a workflow or a batch in which no job is left.
func withoutJobs(w *heddlev1.Workflow, path string) []Reason {
	what, state, inside := "the workflow", stateOf(w.GetState()), w.GetBatches()
	if path != "" {
		inside = within(inside, path)
		if len(inside) == 0 {
			return nil // a job that is about to start
		}
		what, state = fmt.Sprintf("the batch %q", path), stateOf(inside[0].GetState())
	}
	if state.Outcome() != 0 {
		return []Reason{{Code: "ended", Text: fmt.Sprintf("%s has ended: %s", what, state)}}
	}
	var all []Reason
	for _, b := range inside {
		if b.GetOpen() && stateOf(b.GetState()).Outcome() == 0 {
			all = append(all, Reason{Code: "open", Text: fmt.Sprintf("the batch %q is open; to let it end, call Run.Seal", b.GetPath()), Nodes: []int{int(b.GetNode())}})
		}
	}
	if path == "" && w.GetOpen() {
		all = append(all, Reason{Code: "open", Text: "the workflow is open; to let it end, call Run.Seal"})
	}
	return all
}

// message takes the message out of a response.
func message[T any](res *connect.Response[T], err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// workflow reads a workflow.
func (c *Client) workflow(ctx context.Context, op, id string) (*heddlev1.Workflow, error) {
	res, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.GetResponse, error) {
		return message(rpc.API(e).Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id})))
	})
	return res.GetWorkflow(), err
}

// explainedMost bounds the jobs that stand for a batch or a workflow.
const explainedMost = 5

// explained gives the ids of the jobs that answer for a path.
func (c *Client) explained(ctx context.Context, w *heddlev1.Workflow, path string) ([]string, error) {
	if path == "" && (w.GetFlow() || w.GetNodes() == 1 && len(w.GetBatches()) == 0) {
		return []string{w.GetId()}, nil
	}
	inside := []*heddlev1.Batch{{Members: w.GetJobs()}} // the root stands for all jobs of the workflow
	if path != "" {
		inside = within(w.GetBatches(), path)
		if len(inside) == 0 {
			id, err := c.named(ctx, "explain", w, path)
			return []string{id}, err
		}
	}
	// What could run tells more than what waits for a time or for other nodes.
	for _, state := range []heddlev1.State{
		heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RETRYABLE, heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_RUNNING,
		heddlev1.State_STATE_BLOCKED,
	} {
		var ids []string
		seen := make(map[[2]string]bool)
		for _, b := range inside {
			if len(ids) >= explainedMost || countOf(b.GetMembers(), state) == 0 {
				continue
			}
			filter := &heddlev1.JobFilter{WorkflowId: new(w.GetId()), States: []heddlev1.State{state}}
			if path != "" {
				filter.Batch = &b.Node
			}
			res, err := c.jobs(ctx, "explain", &heddlev1.JobServiceListRequest{Filter: filter})
			if err != nil {
				return nil, err
			}
			for _, j := range res.GetJobs() {
				if key := [2]string{j.GetQueue(), j.GetKind()}; !seen[key] && len(ids) < explainedMost {
					seen[key] = true
					ids = append(ids, j.GetId())
				}
			}
		}
		if len(ids) > 0 {
			return ids, nil
		}
	}
	return nil, nil
}

// within gives the batch at a path and those inside it.
func within(batches []*heddlev1.Batch, path string) []*heddlev1.Batch {
	var inside []*heddlev1.Batch
	numbers := make(map[int32]bool)
	for _, b := range batches { // depth first
		if b.GetPath() == path || numbers[b.GetParent()] {
			numbers[b.GetNode()] = true
			inside = append(inside, b)
		}
	}
	return inside
}

// named finds the id of the job at a path.
func (c *Client) named(ctx context.Context, op string, w *heddlev1.Workflow, path string) (string, error) {
	job, err := c.namedJob(ctx, op, w, path)
	if job == nil && err == nil {
		err = fmt.Errorf("%s: no node has the path %q: %w", op, path, ErrNotFound)
	}
	return job.GetId(), err
}

// namedJob finds the job at a path, which may lead through flows. It returns nil if there is none.
func (c *Client) namedJob(ctx context.Context, op string, w *heddlev1.Workflow, path string) (*heddlev1.Job, error) {
	around, name := "", path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		around, name = path[:i], path[i+1:]
	}
	filter := &heddlev1.JobFilter{WorkflowId: new(w.GetId()), Name: &name, Batch: new(int32)}
	if around == "" {
		if w.GetFlow() { // the paths of its calls begin at the root
			*filter.Batch = 1
		}
	} else if inside := within(w.GetBatches(), around); len(inside) > 0 {
		filter.Batch = &inside[0].Node
	} else {
		flow, err := c.namedJob(ctx, op, w, around)
		if flow == nil {
			return nil, err
		}
		filter.Batch = &flow.Node
	}
	for token := ""; ; {
		res, err := c.jobs(ctx, op, &heddlev1.JobServiceListRequest{Filter: filter, PageToken: token})
		switch {
		case err != nil:
			return nil, err
		case len(res.GetJobs()) > 0:
			return res.GetJobs()[0], nil
		}
		token = res.GetNextPageToken()
		if token == "" {
			return nil, nil
		}
	}
}

// jobs reads a page of jobs.
func (c *Client) jobs(ctx context.Context, op string, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
	return call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.JobServiceListResponse, error) {
		return message(rpc.API(e).Jobs.List(ctx, connect.NewRequest(req)))
	})
}

func countOf(c *heddlev1.Counts, state heddlev1.State) int64 {
	switch state {
	case heddlev1.State_STATE_BLOCKED:
		return c.GetBlocked()
	case heddlev1.State_STATE_SCHEDULED:
		return c.GetScheduled()
	case heddlev1.State_STATE_AVAILABLE:
		return c.GetAvailable()
	case heddlev1.State_STATE_RUNNING:
		return c.GetRunning()
	case heddlev1.State_STATE_RETRYABLE:
		return c.GetRetryable()
	}
	return 0
}
