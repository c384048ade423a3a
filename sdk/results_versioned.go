package heddle

import (
	"context"
	"errors"
	"reflect"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// maxKeptResultBytes is the size up to which checked results stay in memory. A larger batch is read a second time.
const maxKeptResultBytes = 1 << 20

// readKnownPages is like readPages, but a versioned reader checks the whole batch first. It therefore declines its job
// before the handler has acted on any member. unknownArgs is as in Member.
func (q memberQuery) readKnownPages(
	ctx context.Context, resultType reflect.Type, each func(results []*heddlev1.Result, unknownArgs *attempt.UnknownError) error,
) error {
	check := batchCheck{query: q, resultType: resultType}
	if versionedReader(ctx, q.kind.known) != nil {
		err := q.readPages(ctx, resultType, func(results []*heddlev1.Result) error { return check.addPage(ctx, results) })
		if err != nil {
			return err
		}
		if check.totalBytes <= maxKeptResultBytes {
			return each(check.kept, check.unknownArgs)
		}
	}
	return q.readPages(ctx, resultType, func(results []*heddlev1.Result) error { return each(results, check.unknownArgs) })
}

// batchCheck looks for members of a batch that need newer code.
type batchCheck struct {
	query       memberQuery
	resultType  reflect.Type
	totalBytes  int
	kept        []*heddlev1.Result // nil once totalBytes exceeds maxKeptResultBytes
	unknownArgs *attempt.UnknownError
}

// addPage declines the attempt if a result is unknown. Other errors are left for the iteration, which yields them in order.
func (c *batchCheck) addPage(ctx context.Context, results []*heddlev1.Result) error {
	q := c.query
	for _, r := range results {
		_, err := q.decodeMember(ctx, r, c.resultType)
		if _, isDeclined := errors.AsType[*attempt.UnknownError](err); isDeclined {
			return err
		}
		// A declined member that somebody has cancelled must not block a reader that ignores it.
		hasRun := r.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED || r.GetOutcome() == heddlev1.Outcome_OUTCOME_FAILED
		if hasRun && q.argsType != nil && c.unknownArgs == nil {
			err := decode(r.GetArgs(), reflect.New(q.argsType).Interface())
			c.unknownArgs = findUnknown(q.kind.known, r.GetArgs(), q.argsType, err, inArguments(q.kind.name))
		}
		c.totalBytes += proto.Size(r)
	}
	c.kept = append(c.kept, results...)
	if c.totalBytes > maxKeptResultBytes {
		c.kept = nil
	}
	return nil
}
