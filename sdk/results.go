package heddle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/noresult"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Member is a finished member of a batch, with its outcome.
type Member[R any] struct {
	// Node is the member's number in the workflow. Name is its name, if any.
	Node int
	Name string
	// Path is its path from the root of the workflow, such as "files/a.csv/count". A node
	// without a name appears as its number. Only AllResults and AllResultsOf set it.
	Path    string
	Outcome Outcome
	// Value is the result if the member succeeded, otherwise the zero value.
	Value R
	// Error is the last error of a failed member, or the reason that its handler passed to [Skip]. If ResultsOf yields a
	// successful member whose result could not be stored, Error explains why.
	//
	// A member that was skipped because of its dependencies has no Error, whether they failed or skipped themselves. To count
	// the failures in a chain of jobs, read the results of every kind in it.
	Error string

	args  string      // see Kind.ArgsOf
	codes errcode.Set // see Err
	// reader is the attempt that has read the member through a versioned kind, or nil.
	reader *attempt.Attempt
	// unknownArgs is set if the reader does not know the arguments of some member of the batch. The first ArgsOf then
	// declines, rather than one in the middle of the loop.
	unknownArgs *attempt.UnknownError
}

// resultSource is where results are read: a Run, or the job of a running handler.
type resultSource interface {
	// results streams the results at a path. kind is as in ResultsRequest.
	results(ctx context.Context, path, kind string, each func(*heddlev1.ResultsResponse) error) error
}

// errStopReading is returned by a reader that needs no more results, to end the stream.
var errStopReading = errors.New("no more wanted")

// results streams the results at a path of a run.
func (r *Run) results(ctx context.Context, path, kind string, each func(*heddlev1.ResultsResponse) error) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	return c.results(ctx, &heddlev1.ResultsRequest{WorkflowId: r.id, Path: path, Kind: kind}, each)
}

// runMethodSource is the source for a method of Run, which gives up after ClientConfig.RetryFor even inside a handler.
type runMethodSource struct{ run *Run }

func (s runMethodSource) results(ctx context.Context, path, kind string, each func(*heddlev1.ResultsResponse) error) error {
	c, err := s.run.client()
	if err != nil {
		return err
	}
	return c.resultsAs(ctx, clientCaller, &heddlev1.ResultsRequest{WorkflowId: s.run.id, Path: path, Kind: kind}, each)
}

// handlerSource returns the source for the handler whose context this is. Outside a handler, reading from it fails.
//
//go:noinline
func handlerSource(ctx context.Context) resultSource {
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil {
		return noSource{}
	}
	return attemptSource{a}
}

type attemptSource struct{ a *attempt.Attempt }

func (h attemptSource) results(ctx context.Context, path, kind string, each func(*heddlev1.ResultsResponse) error) error {
	return h.a.Backend.Results(ctx, path, kind, each)
}

type noSource struct{}

func (noSource) results(context.Context, string, string, func(*heddlev1.ResultsResponse) error) error {
	return ErrNotInHandler
}

// readResult reads the result of one job. known is nil unless it is read through a versioned kind or signal.
func readResult(ctx context.Context, from resultSource, path string, known *attempt.Known, into any) error {
	raw, err := readRawResult(ctx, from, path)
	if err != nil {
		return err
	}
	if err := decodeOthersResult(ctx, versionedReader(ctx, known), known, decodeRequiredResult, raw, into, path); err != nil {
		setZero(into)
		return fmt.Errorf("result of %q: %w", path, err)
	}
	return nil
}

// resultInGroup tries to read a handler's result in one request with those of the worker's other handlers.
func resultInGroup(ctx context.Context, from resultSource, path string) (result []byte, ok bool, err error) {
	if handler, ok := from.(attemptSource); ok {
		if reader, ok := handler.a.Backend.(attempt.GroupReader); ok {
			return reader.ResultInGroup(ctx, path)
		}
	}
	return nil, false, nil
}

// readRawResult returns the serialized result of the job at a path, or an error that says why it has none.
func readRawResult(ctx context.Context, from resultSource, path string) ([]byte, error) {
	result, ok, err := resultInGroup(ctx, from, path)
	if err != nil {
		return nil, fmt.Errorf("result of %q: %w", path, err)
	}
	if ok {
		return result, nil
	}
	var (
		found *heddlev1.Result
		batch bool
	)
	first := func(res *heddlev1.ResultsResponse) error {
		batch = res.GetBatch()
		if batch {
			return errStopReading
		}
		if len(res.GetResults()) > 0 {
			found = res.GetResults()[0]
			return errStopReading
		}
		return nil
	}
	err = from.results(ctx, path, "", first)
	if batch && path == "" { // a job that was submitted alone becomes a workflow when nodes are added to it
		err = from.results(ctx, attempt.LoneJobPath, "", first)
	}
	switch {
	case err != nil && !errors.Is(err, errStopReading):
		return nil, fmt.Errorf("result of %q: %w", path, err)
	case batch:
		return nil, fmt.Errorf("result of %q: %w: it is a batch; use AllResults or AllResultsOf to read its jobs' results", path, ErrInvalid)
	case found == nil || found.GetOutcome() == heddlev1.Outcome_OUTCOME_UNSPECIFIED:
		return nil, fmt.Errorf("result of %q: %w: %w", path, ErrNoResult, noresult.ErrNotEnded)
	case found.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED:
		outcome := Outcome(found.GetOutcome())
		if path == "" && outcome == Skipped && found.GetError() == "" {
			// The job has not skipped itself. It is from SubmitAfter, and its wait says why. If that cannot be read, the outcome has to do.
			_ = from.results(ctx, target.ShortFormName, "", first)
		}
		why := found.GetError()
		if why != "" {
			why = ": " + why
		}
		err = fmt.Errorf("result of %q: %w: the job ended as %s%s", path, ErrNoResult, outcome, why)
		return nil, attempt.WithCodes(err, found.GetErrorCodes())
	}
	return found.GetResult(), nil
}

// readMembers streams the members of a batch.
//
//go:noinline
func readMembers[R any](ctx context.Context, q memberQuery) iter.Seq2[Member[R], error] {
	return func(yield func(Member[R], error) bool) {
		streamMembers(ctx, q, pointeeType((*R)(nil)), func(m untypedMember, err error) bool {
			return yield(Member[R]{
				Node: m.node, Name: m.name, Path: m.path, Outcome: m.outcome, Value: *m.value.(*R), Error: m.errorText,
				args: m.args, codes: m.codes, reader: m.reader, unknownArgs: m.unknownArgs,
			}, err)
		})
	}
}

// untypedMember is a Member without its type parameter.
type untypedMember struct {
	node        int
	name        string
	path        string
	outcome     Outcome
	value       any // a pointer to the result, never nil
	errorText   string
	args        string
	codes       errcode.Set
	reader      *attempt.Attempt
	unknownArgs *attempt.UnknownError
}

// streamMembers yields the members of a batch, with their results decoded as resultType. An error is yielded last, with an empty member.
func streamMembers(ctx context.Context, q memberQuery, resultType reflect.Type, yield func(untypedMember, error) bool) {
	err := q.readKnownPages(ctx, resultType, func(results []*heddlev1.Result, unknownArgs *attempt.UnknownError) error {
		for _, r := range results {
			m, err := q.decodeMember(ctx, r, resultType)
			if err != nil {
				return err
			}
			m.unknownArgs = unknownArgs
			if !yield(m, nil) {
				return errStopReading
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, errStopReading) {
		yield(untypedMember{value: reflect.New(resultType).Interface()}, fmt.Errorf("results of %q: %w", q.path, err))
	}
}

func (q memberQuery) decodeMember(ctx context.Context, r *heddlev1.Result, resultType reflect.Type) (untypedMember, error) {
	m := untypedMember{
		node: int(r.GetNode()), name: r.GetName(), path: r.GetPath(), outcome: Outcome(r.GetOutcome()), value: reflect.New(resultType).Interface(),
		errorText: r.GetError(), args: string(r.GetArgs()), codes: errcode.SetOf(r.GetErrorCodes()),
	}
	if q.kind.known != nil && (r.GetKind() == "" || r.GetKind() == q.storedKind()) { // ResultsOf also yields the jobs of other kinds
		m.reader = attempt.From(ctx)
	}
	if m.outcome != Succeeded {
		return m, nil
	}
	err := decodeOthersResult(ctx, m.reader, q.kind.known, decodeResult, r.GetResult(), m.value, q.kind.name)
	switch {
	case err == nil:
	case q.allOfKind:
		return untypedMember{}, fmt.Errorf("result of %q: %w", m.path, err)
	case errors.Is(err, ErrNoResult):
		m.errorText = err.Error() // one lost result must not hide those of the other members
	default:
		return untypedMember{}, fmt.Errorf("result of node %d: %w", r.GetNode(), err)
	}
	return m, nil
}
