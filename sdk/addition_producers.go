package heddle

import (
	"context"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// warnOfToleratedProducer warns if a producer adds its own kind with Add to a batch that tolerates failures. Such a job usually
// lists the next page, and if its failure is tolerated, the batch succeeds without the remaining pages.
func warnOfToleratedProducer(ctx context.Context, a *attempt.Attempt, added *Group) {
	if !a.Lease.GetProducer() {
		return
	}
	var isTolerated, isInOwnBatch bool
	for _, n := range added.builder.nodes {
		switch {
		case n.producer || n.job.isFlow || n.job.kind != a.Lease.GetKind():
		case n.container == added:
			isInOwnBatch = true
		case n.container.node.batch.Tolerance != Tolerance{}:
			isTolerated = true
		}
	}
	if reader, canRead := a.Backend.(attempt.ToleranceReader); canRead && isInOwnBatch && !isTolerated {
		isTolerated = reader.FillsTolerantBatch(ctx)
	}
	if isTolerated {
		a.WarnOnce("this producer adds its own kind with Add to a batch that tolerates failures, so the batch can succeed " +
			"without the jobs that a failed one would have added; use AddFrom for every job that fills the batch")
	}
}
