package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// addCircleProblems adds a problem for each circle of waits that nothing else can end. It first finds the runs that wait for each
// other, which is cheap, and only then follows their nodes.
func (v *Views) addCircleProblems(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	waits, err := v.readDB.EndlessRunWaits(ctx)
	if err != nil {
		return err
	}
	isEndless := make(map[uid.Job]bool, len(waits))
	for _, w := range waits {
		isEndless[uid.Job{Workflow: w.WorkflowID, Node: w.Node}] = true
	}
	searches := 0
	visited := map[uid.Job]bool{} // the searches share it, so that each circle is found once
	for _, w := range waitsLeadingToCircles(waits) {
		start := uid.Job{Workflow: w.WorkflowID, Node: w.Node}
		if visited[start] {
			continue
		}
		if searches == v.thresholds.MaxCircleSearches {
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_CIRCLE)
			break
		}
		searches++
		s := v.newCircleSearch(visited)
		circle, err := s.visit(ctx, []uid.Job{start})
		if err != nil {
			return err
		}
		mayEndOtherwise := func(node uid.Job) bool { return s.targetOf[node] != nil && !isEndless[node] }
		if circle == nil || slices.ContainsFunc(circle, mayEndOtherwise) {
			continue
		}
		visible, err := v.jobsOfRunsInScope(ctx, circle)
		if err != nil {
			return err
		}
		if len(visible) < len(circle) {
			continue
		}
		described, err := v.describeCircle(ctx, s, circle)
		if err != nil {
			return err
		}
		found.All = append(found.All, circleProblem(circle, described))
	}
	return nil
}

// waitsLeadingToCircles returns the waits from which one can go on from run to run without an end.
func waitsLeadingToCircles(waits []db.EndlessRunWaitsRow) []db.EndlessRunWaitsRow {
	waitsLeft := map[uid.Workflow]int{}
	waitersOf := map[uid.Workflow][]uid.Workflow{}
	for _, w := range waits {
		waitsLeft[w.WorkflowID]++
		waitersOf[w.Target] = append(waitersOf[w.Target], w.WorkflowID)
	}
	free := slices.DeleteFunc(slices.Collect(maps.Keys(waitersOf)), func(run uid.Workflow) bool { return waitsLeft[run] > 0 })
	for i := 0; i < len(free); i++ {
		for _, waiter := range waitersOf[free[i]] {
			waitsLeft[waiter]--
			if waitsLeft[waiter] == 0 {
				free = append(free, waiter)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(waits), func(w db.EndlessRunWaitsRow) bool { return waitsLeft[w.Target] == 0 })
}

// circleProblem returns a problem that leads to the newest of the runs that are named, and so never to a keeper.
func circleProblem(circle []uid.Job, described circleText) *heddlev1.Problem {
	isUnnamed := func(node uid.Job) bool {
		return !slices.ContainsFunc(described.runs, func(run *heddlev1.RunName) bool { return run.GetId() == node.Workflow.String() })
	}
	if len(described.runs) > 0 {
		circle = slices.DeleteFunc(slices.Clone(circle), isUnnamed)
	}
	byRun := func(a, b uid.Job) int { return uid.Compare(a.Workflow, b.Workflow) }
	newest := slices.MaxFunc(circle, byRun).Workflow
	return &heddlev1.Problem{
		Type:    heddlev1.ProblemType_PROBLEM_TYPE_CIRCLE,
		Subject: newest.String(),
		Title:   "Runs are waiting for each other",
		Cause:   described.text + "; cancel one of these runs",
		First:   tables.ProtoTime(uid.Time(newest)),
		Ongoing: true,
		Path:    runPath(newest),
	}
}

// runPath returns the path of the admin page of a run.
func runPath(id uid.Workflow) string { return "/workflows/" + id.String() }
