package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// searchTerms are what the request of a method that is limited bySearch names. Empty texts name nothing.
type searchTerms struct {
	ids    []string // of runs or jobs
	queues []string
	tenant string
}

func searchTermsOf(request any) (terms searchTerms) {
	var filter *heddlev1.JobFilter
	switch m := request.(type) {
	case interface{ GetFilter() *heddlev1.JobFilter }:
		filter = m.GetFilter()
	case interface{ GetSelection() *heddlev1.Selection }:
		filter = m.GetSelection().GetFilter()
		terms.ids = slices.Clone(m.GetSelection().GetIds())
	case interface{ GetView() *heddlev1.View }:
		terms.ids = append(terms.ids, m.GetView().GetWorkflowId())
	}
	if m, ok := request.(interface{ GetWorkflowId() string }); ok {
		terms.ids = append(terms.ids, m.GetWorkflowId())
	}
	terms.ids = append(terms.ids, filter.GetWorkflowId(), filter.GetId())
	terms.queues = append(queuesNamedBy(request), filter.GetQueue())
	terms.tenant = filter.GetTenant()
	return terms
}

// checkSearch refuses a search that names a run, a queue or a tenant outside the caller's scope. The views would only
// find nothing there, and the caller would not learn why.
func (g reachGuard) checkSearch(ctx context.Context, required permission, request any) error {
	caller := scopedCaller{Caller: access.From(ctx)}
	terms := searchTermsOf(request)
	var runs []uid.Workflow
	for _, id := range terms.ids {
		if job, err := wire.JobID("id", id); err == nil { // the handler refuses an invalid id
			runs = append(runs, job.Workflow)
		}
	}
	if !caller.Role.Includes(access.Viewer) {
		if len(runs) == 0 {
			return fmt.Errorf("%w: %s has the role %s, so it can only list the jobs of a run that it submitted; specify that run", model.ErrDenied, caller.Name, caller.Role)
		}
		return g.checkRuns(ctx, required, runs...)
	}
	for _, queue := range terms.queues {
		if queue != "" && !strings.HasSuffix(queue, "*") && !caller.Scope.HasQueue(queue) {
			return caller.checkQueue(queue)
		}
	}
	if tenant := caller.Scope.Tenant(); tenant != "" && cmp.Or(terms.tenant, tenant) != tenant {
		return caller.deny("so it cannot search the tenant %.200q; omit the tenant, or use that tenant's token", terms.tenant)
	}
	refusals, err := g.refusalsOfRuns(ctx, required, runs)
	_, keepsToScope := request.(interface{ GetSelection() *heddlev1.Selection })
	for _, i := range refusals.indexes() {
		if !keepsToScope || !errors.Is(refusals[i], model.ErrNotFound) { // an operation passes over what has been deleted, and checks the scope again
			return refusals[i]
		}
	}
	return err
}
