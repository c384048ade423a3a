package heddle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Info describes the job that a handler runs.
type Info struct {
	// WorkflowID is the id of the workflow, Node the job's number in it.
	WorkflowID string
	Node       int
	// Name of the node, or empty if it has none.
	Name        string
	Kind, Queue string
	// Attempt is the number of this attempt, starting at 1. If an attempt was
	// snoozed or given back, the next one has the same number. MaxAttempts rises
	// when an attempt gets further with its steps: see [Step].
	Attempt, MaxAttempts int
	// MaxDelay is the longest delay between two attempts that the retry policy
	// allows. Keep to it when you pass on to [RetryAfter] what another system asks
	// for.
	MaxDelay time.Duration
	// Retry is the job's retry policy, to hand on to a job that continues its work. A
	// field that is zero has its default.
	Retry    Retry
	Priority int
	// Batch is the number of the containing batch; 0 is the root.
	Batch int
	// Lone is true for a job that was submitted on its own.
	Lone bool
	// Headers given at Submit.
	Headers map[string]string
	Tags    []string
	// Uses are the names of JobOptions.Uses.
	Uses             []string
	CreatedAt, RunAt time.Time
}

// ID is the id of the job: the workflow's and the number of the node, as in
// "01890a5d-ac96-774b-bcce-b302099a8057/1". It is the same for every attempt.
// After the restore of a backup, it may belong to another job; give other systems [IdempotencyKey].
func (i Info) ID() string { return fmt.Sprintf("%s/%d", i.WorkflowID, i.Node) }

// JobInfo returns the job that a handler runs. Outside a handler it returns the
// zero value.
func JobInfo(ctx context.Context) Info {
	a := attempt.From(ctx)
	if a == nil {
		return Info{}
	}
	l := a.Lease
	return Info{
		WorkflowID: a.WorkflowID(), Node: int(l.GetNode()), Name: l.GetName(), Kind: l.GetKind(), Queue: l.GetQueue(),
		Attempt: int(l.GetAttempt()), MaxAttempts: int(l.GetMaxAttempts()), MaxDelay: retry.Longest(l.GetOptions().GetRetry()),
		Retry: retryOf(l.GetOptions().GetRetry()), Priority: int(l.GetPriority()),
		Batch: int(l.GetBatch()), Lone: l.GetLone(),
		Headers: maps.Clone(l.GetOptions().GetHeaders()), Tags: slices.Clone(l.GetOptions().GetTags()), Uses: slices.Clone(l.GetUses()),
		CreatedAt: time.UnixMicro(l.GetCreatedUs()).UTC(), RunAt: time.UnixMicro(l.GetRunAtUs()).UTC(),
	}
}

// Logger returns the worker's logger with the job's attributes: workflow, node,
// kind, attempt and name. What it prints is also shown with the job, on the
// admin page and by "heddle logs": at least the first 100 and the last 900 lines
// of each attempt, up to 4 KiB of each line. [WorkerConfig] can turn that off.
// Outside a handler Logger returns [slog.Default].
func Logger(ctx context.Context) *slog.Logger {
	a := attempt.From(ctx)
	if a == nil || a.BaseLogger == nil {
		return slog.Default()
	}
	return a.Logger()
}

// Progress reports that the handler is alive and how far it has got: done out
// of total, which is 0 if unknown, and a note of up to 1,000 bytes. Whoever
// follows it, on the admin page or with [Run.Progress], sees it within a second,
// and a batch shows the sum of its jobs. Call Progress as often as you like: only
// the newest state is sent.
//
// If the job has a HeartbeatTimeout and its handler is silent for longer, the
// attempt ends with ErrTimeout, and the error includes the last progress.
// Outside a handler Progress does nothing.
func Progress(ctx context.Context, done, total int64, note string) {
	a := attempt.From(ctx)
	if a == nil {
		return
	}
	if a.Backend != nil {
		a.Backend.RecordProgress(done, total, note)
	}
	if a.PayloadsHidden {
		note = "" // the error of a heartbeat timeout would repeat it
	}
	if a.OnProgress != nil {
		a.OnProgress(done, total, note)
	}
}

// Then returns a group for the nodes that continue the job. They are added to
// the batch of the job in the same transaction that records its success, so
// they exist if and only if this attempt succeeds. The nodes may wait for each
// other and, with [Existing], for other nodes in that batch. Their jobs get the
// headers of the workflow, and what propagators find in the ctx of the first call.
//
// What a Cleanup job adds cleans up too. If the workflow or batch was cancelled
// while the job ran, other nodes are added as cancelled, and a retry runs them.
//
// Then takes as many jobs without edges as [Client.Submit], and adds all of them or
// none. Sequences ([Group.AddSeq]) need little memory. They are read after the handler has
// returned, so open and close files and queries inside the sequence. If the nodes have
// more than about 3 MiB, the jobs without edges join their batches in the background, after
// the other nodes. No batch ends before it has all of them. The other nodes and the edges
// must fit into one request, 4 MiB by default.
//
// An error from a sequence fails only the attempt. A mistake in the graph fails the job
// permanently, because another attempt would make the same one. So does Then inside
// a [Step], which a later attempt would skip.
//
// Only the handler's own goroutine may fill the group. Outside a handler
// Then panics.
func Then(ctx context.Context) *Group {
	a := attempt.From(ctx)
	if a == nil {
		panic("heddle.Then: the context does not come from a handler; pass the one that the handler was given")
	}
	if a.Lease.GetFlow() {
		panic("heddle.Then: " + attempt.ErrInFlow.Error())
	}
	if a.TriedToFinishInTx() {
		panic("heddle.Then: the handler has finished the job with Done; submit what follows with Submit of sdkpgx or sdksql, in the same transaction")
	}
	if a.ThenGroup == nil {
		g := newAddedGroup(headersForAddedJobs(ctx))
		a.ThenGroup = g
		a.ThenGraph = func(ctx context.Context) (*heddlev1.Graph, error) { return encodeThen(ctx, a, g) }
	}
	g := a.ThenGroup.(*Group)
	g.builder.checkMayAdd = func() error { return a.CheckThenOutsideStep(ctx) }
	return g
}

// encodeThen returns the graph that a handler has added with Then, or nil if that is empty.
func encodeThen(ctx context.Context, a *attempt.Attempt, g *Group) (*heddlev1.Graph, error) {
	graph, err := g.encodeAddition(additionTarget{
		codecs: a.Codecs, requireBatches: a.RequireBatches,
		upload: func(part *heddlev1.AppendPartRequest) error { return a.Backend.AppendPart(ctx, part) },
	})
	if err != nil {
		return nil, noRetryIfInvalid(fmt.Errorf("nodes added with Then: %w", err))
	}
	if len(graph.Nodes) == 0 {
		return nil, nil
	}
	return graph, nil
}

// AddNow adds nodes to the batch of the running job at once, whether or not the
// job succeeds. The key makes sure that this happens only once: if a later
// attempt adds nodes under the same key, nothing changes. The key has 1 to
// 200 bytes. It belongs to the job, until that runs again because of a retry with
// Downstream. The nodes inherit as those of [Then] do, and there may be as many.
// If a sequence yields an error, AddNow returns it and adds nothing.
//
// AddNow returns ErrLeaseLost if the engine has taken the job away from this
// worker, and ErrRefused after a cancel or after the batch has failed fast,
// unless the nodes clean up.
func AddNow(ctx context.Context, key string, fn func(g *Group)) error {
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil {
		return fmt.Errorf("add now: %w", ErrNotInHandler)
	}
	if a.Lease.GetFlow() {
		return NoRetry(fmt.Errorf("add now: %w: %w", ErrRefused, attempt.ErrInFlow))
	}
	if err := a.Declined(); err != nil {
		return fmt.Errorf("add now: %w", err)
	}
	if key == "" {
		return fmt.Errorf("add now: %w", invalid(errors.New("key: empty; every AddNow needs a key that is unique in the job")))
	}
	if err := checkText("key", key); err != nil {
		return fmt.Errorf("add now: %w", invalid(err))
	}
	upload := func(part *heddlev1.AppendPartRequest) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return a.Backend.AppendPart(ctx, part)
	}
	target := additionTarget{codecs: a.Codecs, requireBatches: a.RequireBatches, upload: upload}
	graph, err := buildAddition(target, withHeaders(headersForAddedJobs(ctx), fn))
	if err != nil {
		return fmt.Errorf("add now: %w", err)
	}
	if len(graph.GetNodes()) == 0 {
		return nil
	}
	return a.Backend.Append(ctx, key, graph)
}
