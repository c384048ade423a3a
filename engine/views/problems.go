package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

const (
	// firstFailureGrace is how long a cause may last before it is a problem, if only first attempts have failed.
	firstFailureGrace = 10 * time.Second
	// ongoingAfterFailure is how long a cause of failures counts as ongoing after its last failure. See also
	// model.OngoingWithoutSuccess.
	ongoingAfterFailure = 5 * time.Minute
	// maxKindsNamed bounds the kinds in a sentence.
	maxKindsNamed = 5
)

// urgency orders the ongoing problems, the highest first: a hold on all work, money that may be owed, and then work that
// stands still until a person acts. The other types have 0.
var urgency = map[heddlev1.ProblemType]int{
	heddlev1.ProblemType_PROBLEM_TYPE_CLUSTER_HOLD: 3,
	heddlev1.ProblemType_PROBLEM_TYPE_LOST_COMMITS: 2,
	heddlev1.ProblemType_PROBLEM_TYPE_MARKED:       2,
	heddlev1.ProblemType_PROBLEM_TYPE_STUCK:        1,
	heddlev1.ProblemType_PROBLEM_TYPE_CIRCLE:       1,
	heddlev1.ProblemType_PROBLEM_TYPE_STALLED:      1,
	heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER:    1,
}

// Problems returns the problems for the overview. The ongoing ones come first, by their urgency and then the newest.
// Tolerated failures come last. Each function in its list keeps to the caller's scope, and records if it has reached a limit.
func (v *Views) Problems(ctx context.Context, search model.ProblemSearch) (*model.Problems, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	found := &model.Problems{At: now}
	for _, add := range []func(context.Context, model.ProblemSearch, *model.Problems) error{
		v.addFailureProblems,
		v.addStuckFlowProblems,
		v.addOpenMarkProblems,
		v.addMailboxProblems,
		v.addClosedAndHeldBackProblems,
		v.addQueueProblems,
		v.addScheduleProblems,
		v.addCircleProblems,
		v.addUnreadFailureProblems,
		v.addExpiryProblems,
		v.addLostCommitsProblem,
		v.addClusterHoldProblem,
	} {
		if err := add(ctx, search, found); err != nil {
			return nil, fmt.Errorf("look for problems: %w", err)
		}
	}
	slices.SortFunc(found.All, func(a, b *heddlev1.Problem) int {
		switch {
		case a.Ongoing && !b.Ongoing:
			return -1
		case b.Ongoing && !a.Ongoing:
			return 1
		case model.IsTolerated(a) && !model.IsTolerated(b):
			return 1
		case model.IsTolerated(b) && !model.IsTolerated(a):
			return -1
		case a.Ongoing:
			return cmp.Or(cmp.Compare(urgency[b.Type], urgency[a.Type]), b.First.AsTime().Compare(a.First.AsTime()), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Title, b.Title))
		}
		return cmp.Or(b.Last.AsTime().Compare(a.Last.AsTime()), cmp.Compare(a.Path, b.Path))
	})
	return found, nil
}

// addFailureProblems adds a problem for each cause of failures. Stuck flows are a problem of their own.
func (v *Views) addFailureProblems(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	failed, err := v.searchFailures(ctx, found)
	if err != nil {
		return err
	}
	failed.all = slices.DeleteFunc(failed.all, func(f failure) bool { return f.stuck || search.WithoutKey != "" && f.key == search.WithoutKey })
	if err := failed.dropWaitsForListed(ctx, v.readDB); err != nil {
		return err
	}
	if err := v.addFailedRuns(ctx, failed, found); err != nil {
		return err
	}
	failed.groupsToleratedApart = true
	causes, err := v.groupByCause(ctx, failed)
	if err != nil {
		return err
	}
	if err := v.backdateCauses(ctx, causes); err != nil {
		return err
	}
	found.Failures = mostFrequent(causes)
	slices.SortStableFunc(found.Failures, func(a, b *heddlev1.FailureGroup) int { return cmp.Compare(min(a.Tolerated, 1), min(b.Tolerated, 1)) })
	var notRecent []*heddlev1.Problem
	for _, c := range causes {
		c.setFilter(nil)
		if !c.repeated && found.At.Sub(c.began) < firstFailureGrace {
			continue
		}
		since := found.At.Sub(c.Last.AsTime())
		if c.undone == c.Jobs.N && since >= ongoingAfterFailure { // nothing is left to repair, and no more fail
			continue
		}
		p := &heddlev1.Problem{
			Type:     heddlev1.ProblemType_PROBLEM_TYPE_FAILURES,
			Subject:  c.Kind,
			Title:    c.Kind + " fails",
			Cause:    tables.ShownErrorGroup(c.Error),
			Count:    c.Jobs,
			First:    tables.ProtoTime(c.began),
			Last:     c.Last,
			Ongoing:  c.Tolerated == 0 && (c.Retrying > 0 || c.waitsForPerson || since < ongoingAfterFailure),
			Path:     failuresPath(c),
			Failures: c.FailureGroup,

			InFailedRuns: c.inFailedRuns == c.Jobs.N,
		}
		if held := slices.Collect(maps.Keys(c.heldRuns)); len(held) == 1 {
			p.Title += fmt.Sprintf(", and blocks run %s", held[0])
		} else if len(held) > 1 {
			p.Title += fmt.Sprintf(", and blocks %d runs", len(held))
		}
		found.All = append(found.All, p)
		if !p.Ongoing && since < model.OngoingWithoutSuccess && c.Tolerated == 0 {
			notRecent = append(notRecent, p)
		}
	}
	return v.markOngoingWithoutSuccess(ctx, notRecent)
}

// markOngoingWithoutSuccess marks problems as ongoing if no job of their kind has succeeded since their last
// failure. The problems must be sorted by their last failure, newest first.
func (v *Views) markOngoingWithoutSuccess(ctx context.Context, problems []*heddlev1.Problem) error {
	if len(problems) == 0 {
		return nil
	}
	minute := func(p *heddlev1.Problem) time.Time { return p.Last.AsTime().Truncate(time.Minute) }
	params := db.LastSuccessesParams{Since: tables.TimeParam(minute(problems[len(problems)-1]))}
	for _, p := range problems {
		params.Kinds = append(params.Kinds, p.Subject)
	}
	slices.Sort(params.Kinds)
	params.Kinds = slices.Compact(params.Kinds)
	rows, err := v.readDB.LastSuccesses(ctx, params)
	succeeded := make(map[string]time.Time, len(rows))
	for _, r := range rows {
		succeeded[r.Kind] = r.Minute.Time
	}
	for _, p := range problems {
		p.Ongoing = succeeded[p.Subject].Before(minute(p))
	}
	return err
}

// failuresPath returns the path of the admin page's list of a cause's jobs.
func failuresPath(g *cause) string {
	query := url.Values{"q": {searchWord("kind", g.Kind)}, "state": {"failed"}}
	if strings.TrimSpace(g.Error) != "" {
		query.Set("q", query.Get("q")+" "+searchWord("like", g.Error))
	}
	if !g.hasResolved {
		query.Set("q", query.Get("q")+" resolved:no")
	}
	if g.Retrying > 0 { // they may have failed for good when somebody follows the link
		query.Set("state", "failed,retryable,available,running")
	}
	return "/jobs?" + query.Encode()
}

// searchWord formats a condition for the search field of the admin page, as in kind:"mail".
func searchWord(name, value string) string {
	return name + `:"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
}

// addQueueProblems adds the problems of the queues whose due jobs do not start.
func (v *Views) addQueueProblems(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	due, err := v.DueRoutes(ctx)
	if err != nil {
		return err
	}
	due = slices.DeleteFunc(due, func(r dispatch.Route) bool { return !scopeOf(ctx).HasQueue(r.Queue) })
	if err := v.addNoWorkerProblems(ctx, search, due, found); err != nil {
		return err
	}
	return v.addStalledProblems(ctx, search, due, found)
}

// addNoWorkerProblems adds a problem for each queue with due jobs that no connected worker takes.
func (v *Views) addNoWorkerProblems(ctx context.Context, search model.ProblemSearch, due []dispatch.Route, found *model.Problems) error {
	var params db.DueOfRoutesParams
	for _, r := range due {
		if _, handled := search.Serves(r.Queue, r.Kind); !handled {
			params.Routes = append(params.Routes, r.ID)
		}
	}
	if len(params.Routes) == 0 {
		return nil
	}
	if search.WithoutKey != "" {
		params.But = &search.WithoutKey
	}
	params.MaxRows = int32(min(maxCount, max(minCountPerRoute, 10*maxCount/len(params.Routes))))
	rows, err := v.readDB.DueOfRoutes(ctx, params)
	if err != nil {
		return err
	}
	problems := map[string]*heddlev1.Problem{}
	kinds := map[string][]string{}
	for _, r := range rows {
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		p := problems[route.Queue]
		if p == nil {
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER,
				Subject: route.Queue,
				Count:   &heddlev1.Count{},
				First:   tables.ProtoTimeOfColumn(r.Oldest),
				Ongoing: true,
				Path:    "/jobs?state=available&q=" + url.QueryEscape(searchWord("queue", route.Queue)),
			}
			problems[route.Queue] = p
			found.All = append(found.All, p)
		}
		p.Count.N += r.Jobs
		p.Count.More = p.Count.More || r.Jobs == int64(params.MaxRows)
		if r.Oldest.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.Oldest)
		}
		kinds[route.Queue] = append(kinds[route.Queue], handlerName(route.Kind))
	}
	for queue, p := range problems {
		names := slices.Compact(slices.Sorted(slices.Values(kinds[queue])))
		if more := len(names) - maxKindsNamed; more > 0 {
			names = append(names[:maxKindsNamed], fmt.Sprintf("%d more", more))
		}
		p.Title = "Queue " + queue + " has no worker"
		p.Cause = "no connected worker polls it; waiting: " + strings.Join(names, ", ")
		if polled, _ := search.Serves(queue, ""); polled {
			p.Title = "Queue " + queue + " has jobs without a worker"
			p.Cause = "its workers have no handler for " + strings.Join(names, ", ")
		}
	}
	return nil
}

// handlerName returns what a worker has to register to take the jobs of a kind.
func handlerName(kind string) string {
	if builtin.IsLockKind(kind) {
		return "locks (sdklock.Register)"
	}
	return kind
}
