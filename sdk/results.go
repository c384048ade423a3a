package heddle

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Member is a member of a batch that has ended, with its outcome.
type Member[R any] struct {
	// Node is its number in the workflow, Name its name if it has one.
	Node    int
	Name    string
	Outcome Outcome
	// Value is the result if the member succeeded, otherwise the zero value.
	Value R
	// Error is the last error of a member that failed. Of one that succeeded it
	// says why its result was lost; normally it is empty.
	Error string

	args string // see Kind.ArgsOf
}

// source is where results come from.
type source interface {
	results(ctx context.Context, path string, each func(*heddlev1.ResultsResponse) error) error
}

// errNoMore ends a stream early.
var errNoMore = errors.New("no more wanted")

// results streams the results at a path of a run.
func (r *Run) results(ctx context.Context, path string, each func(*heddlev1.ResultsResponse) error) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	return c.results(ctx, &heddlev1.ResultsRequest{WorkflowId: r.id, Path: path}, each)
}

// results streams results. A stream that broke is begun again only if nothing of
// it has been handed on: results are a snapshot.
func (c *Client) results(ctx context.Context, req *heddlev1.ResultsRequest, each func(*heddlev1.ResultsResponse) error) error {
	var (
		started bool
		stop    error
	)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := call(ctx, c, "results", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		stream, err := rpc.API(e).Workflows.Results(ctx, connect.NewRequest(req))
		if err != nil {
			return struct{}{}, err
		}
		defer stream.Close()
		for stream.Receive() {
			started = true
			stop = each(stream.Msg())
			if stop != nil {
				cancel() // Close waits for what is still to come
				return struct{}{}, nil
			}
		}
		err = stream.Err()
		if err != nil && started {
			stop, err = callerr.FromConnect("results", err), nil
		}
		return struct{}{}, err
	})
	if stop != nil {
		return stop
	}
	return err
}

// handlerSource is the running job of ctx.
func handlerSource(ctx context.Context) source {
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil {
		return noSource{}
	}
	return handler{a}
}

type handler struct{ a *attempt.Attempt }

func (h handler) results(ctx context.Context, path string, each func(*heddlev1.ResultsResponse) error) error {
	return h.a.Backend.Results(ctx, path, each)
}

type noSource struct{}

func (noSource) results(context.Context, string, func(*heddlev1.ResultsResponse) error) error {
	return ErrNotInHandler
}

// result reads the result of one job.
func result[R any](ctx context.Context, from source, path string) (R, error) {
	var (
		zero  R
		found *heddlev1.Result
		batch bool
	)
	first := func(res *heddlev1.ResultsResponse) error {
		batch = res.GetBatch()
		if batch {
			return errNoMore
		}
		if len(res.GetResults()) > 0 {
			found = res.GetResults()[0]
			return errNoMore
		}
		return nil
	}
	err := from.results(ctx, path, first)
	if batch && path == "" { // a single job may have become a workflow
		err = from.results(ctx, attempt.LoneJobPath, first)
		if errors.Is(err, ErrNotFound) {
			err = nil // an engine of an earlier release
		}
	}
	switch {
	case err != nil && !errors.Is(err, errNoMore):
		return zero, fmt.Errorf("result of %q: %w", path, err)
	case batch:
		return zero, fmt.Errorf("result of %q: %w: it is a batch, use Results", path, ErrInvalid)
	case found == nil || found.GetOutcome() == heddlev1.Outcome_OUTCOME_UNSPECIFIED:
		return zero, fmt.Errorf("result of %q: %w: it has not ended", path, ErrNoResult)
	case found.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED:
		why := found.GetError()
		if why != "" {
			why = ": " + why
		}
		return zero, fmt.Errorf("result of %q: %w: the job ended as %s%s", path, ErrNoResult, Outcome(found.GetOutcome()), why)
	}
	v, err := decodeResult[R](found.GetResult())
	if err != nil {
		return zero, fmt.Errorf("result of %q: %w", path, err)
	}
	return v, nil
}

// results streams the members of a batch.
func results[R any](ctx context.Context, from source, path string) iter.Seq2[Member[R], error] {
	return func(yield func(Member[R], error) bool) {
		err := from.results(ctx, path, func(res *heddlev1.ResultsResponse) error {
			if !res.GetBatch() {
				return fmt.Errorf("%w: it is a job, use Result", ErrInvalid)
			}
			for _, r := range res.GetResults() {
				m := Member[R]{Node: int(r.GetNode()), Name: r.GetName(), Outcome: Outcome(r.GetOutcome()), Error: r.GetError(), args: string(r.GetArgs())}
				if m.Outcome == Succeeded {
					var err error
					m.Value, err = decodeResult[R](r.GetResult())
					if errors.Is(err, ErrNoResult) {
						m.Error = err.Error() // the others have theirs
					} else if err != nil {
						return fmt.Errorf("result of node %d: %w", r.GetNode(), err)
					}
				}
				if !yield(m, nil) {
					return errNoMore
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errNoMore) {
			yield(Member[R]{}, fmt.Errorf("results of %q: %w", path, err))
		}
	}
}
