package api

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// scopedCaller keeps the queues and the new jobs in a request within the scope of its caller. It does no I/O, and lets
// everything pass if the caller has no scope. Its methods come before the conversion of a message, because they give
// the scope's tenant to the jobs that name none.
type scopedCaller struct {
	access.Caller
	kinds *kinds.Table // the stored defaults, from which a job may get its queue
}

func scopedCallerOf(ctx context.Context, limits wire.Limits) scopedCaller {
	return scopedCaller{access.From(ctx), limits.Kinds}
}

func (c scopedCaller) deny(format string, args ...any) error {
	return fmt.Errorf("%w: %s is limited to %s, %s", model.ErrDenied, c.Name, c.Scope, fmt.Sprintf(format, args...))
}

func (c scopedCaller) checkQueue(queue string) error {
	if c.Scope.HasQueue(queue) {
		return nil
	}
	return c.deny("so it cannot use the queue %.200q; use a queue in the token's scope, or add this queue to the scope", queue)
}

// checkTenant checks the tenant of a job or workflow, if it has one.
func (c scopedCaller) checkTenant(tenant string) error {
	if own := c.Scope.Tenant(); own == "" || tenant == "" || tenant == own {
		return nil
	}
	return c.deny("so it cannot submit for the tenant %.200q; omit the tenant, or use that tenant's token", tenant)
}

// confineJob checks the job or flow of a submission or node, if it has one.
func (c scopedCaller) confineJob(work kinds.Work) error {
	job := flow.Spec(work)
	if job == nil || c.Scope.IsZero() {
		return nil
	}
	job.Tenant = cmp.Or(job.GetTenant(), c.Scope.Tenant())
	if err := c.checkTenant(job.GetTenant()); err != nil {
		return err
	}
	if len(c.Scope.Queues()) == 0 {
		return nil
	}
	// The job keeps the queue that is checked here, even if the defaults of its kind change before it is created.
	job.Queue = cmp.Or(job.GetQueue(), c.kinds.Of(work).GetQueue(), wire.DefaultQueue)
	return c.checkQueue(job.GetQueue())
}

func (c scopedCaller) confineGraph(graph *heddlev1.Graph) error {
	if !c.IsRestricted() {
		return nil
	}
	for _, node := range graph.GetNodes() {
		c.confineTarget(node.GetWait().GetEnded())
		if err := c.confineJob(node); err != nil {
			return err
		}
	}
	return nil
}

func (c scopedCaller) confineSubmission(sub *heddlev1.Submission) error {
	return cmp.Or(c.checkTenant(sub.GetTenant()), c.confineJob(sub), c.confineGraph(sub.GetGraph()))
}

// confineRound checks the children of a flow, and the queue to which Again moves it.
func (c scopedCaller) confineRound(round *heddlev1.Round) error {
	for _, call := range round.GetNodes() {
		if err := c.confineGraph(call.GetGraph()); err != nil {
			return err
		}
	}
	for _, delivery := range round.GetDeliveries() {
		if err := c.confineSubmission(cmp.Or(delivery.GetChild(), delivery.GetMessage().GetStart())); err != nil {
			return err
		}
	}
	if queue := round.GetAgainWith().GetQueue(); queue != "" {
		return c.checkQueue(queue)
	}
	return nil
}

func (c scopedCaller) confineReport(report *heddlev1.AttemptReport) error {
	if !c.IsRestricted() {
		return nil
	}
	return cmp.Or(c.confineGraph(report.GetThen()), c.confineRound(report.GetRound()))
}

// mayClose reports whether the caller's job may close a resource that has turned it away. Jobs outside a scope may use
// any resource except the queues of that scope.
func (c scopedCaller) mayClose(name string) bool {
	queue, isQueue := strings.CutPrefix(name, resource.Queue)
	return c.Scope.IsZero() || isQueue && c.Scope.HasQueue(queue)
}
