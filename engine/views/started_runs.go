package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxStartedRuns is how many started runs an answer names. Nothing leads to the others once their starters are deleted.
	maxStartedRuns = 10_000
	// maxStarters bounds the runs for which one step of the search asks what they have started.
	maxStarters = 10_000
	// startedRunsBudget is how long that search may go on to further steps.
	startedRunsBudget = 2 * time.Second
)

// StartedRuns returns the runs that some runs have started, directly or through others, apart from those runs themselves.
// For a cancel it returns only open ones. It leaves out what is not in the caller's scope, and returns nil if there is nothing to say.
func (v *Views) StartedRuns(ctx context.Context, action heddlev1.Action, runs []uid.Workflow) (*heddlev1.StartedRuns, error) {
	until := time.Now().Add(startedRunsBudget)
	seen := make(map[uid.Workflow]bool, len(runs))
	for _, run := range runs {
		seen[run] = true
	}
	found := &heddlev1.StartedRuns{More: len(runs) > maxStarters}
	starters := runs[:min(len(runs), maxStarters)]
	for len(starters) > 0 && len(found.GetRuns()) <= maxStartedRuns && time.Now().Before(until) {
		firstJobs, more, err := v.readJobsStartedBy(ctx, starters)
		if err != nil {
			return nil, fmt.Errorf("find started runs: %w", err)
		}
		firstJobs = slices.DeleteFunc(firstJobs, func(r jobRow) bool { return seen[r.WorkflowID] })
		starters = nil
		for i := range firstJobs {
			seen[firstJobs[i].WorkflowID] = true
			starters = append(starters, firstJobs[i].WorkflowID)
		}
		described, err := v.describeStartedRuns(ctx, firstJobs)
		if err != nil {
			return nil, fmt.Errorf("read started runs: %w", err)
		}
		for _, run := range described {
			if run.GetOpen() || action != heddlev1.Action_ACTION_CANCEL {
				found.Runs = append(found.Runs, run)
			}
		}
		found.More = found.GetMore() || more
	}
	found.More = found.GetMore() || len(starters) > 0
	found.Runs = found.Runs[:min(len(found.Runs), maxStartedRuns)]
	if proto.Size(found) == 0 {
		return nil, nil
	}
	return found, nil
}

// readJobsStartedBy returns the first jobs of the runs that some runs have started themselves, oldest first. Each
// starter stands for all runs of its chain. If more is true, there may be others.
func (v *Views) readJobsStartedBy(ctx context.Context, starters []uid.Workflow) (firstJobs []jobRow, more bool, err error) {
	chains, err := flows.ResolveAll(ctx, v.readDB, starters)
	if err != nil {
		return nil, false, err
	}
	isStarter := map[uid.Workflow]bool{}
	for _, chain := range chains {
		isStarter[chain.First] = true
	}
	// What a step has submitted names the very run of that step, and not the first of the chain.
	later, err := v.readDB.LaterRunsOfChains(ctx, db.LaterRunsOfChainsParams{FirstRuns: slices.Collect(maps.Keys(isStarter)), MaxRows: maxStarters})
	if err != nil {
		return nil, false, err
	}
	for _, run := range later {
		isStarter[run] = true
	}
	params := db.JobsStartedByParams{MaxRows: maxStarters}
	for run := range isStarter {
		params.Hashes = append(params.Hashes, tables.StarterHash(run))
	}
	indexed, err := v.readDB.JobsStartedBy(ctx, params)
	if err != nil {
		return nil, false, err
	}
	keys := make([]paging.Key, len(indexed))
	for i, entry := range indexed {
		keys[i] = paging.Key{ID: entry.WorkflowID, Node: entry.Node}
	}
	slices.SortFunc(keys, paging.Key.Compare)
	for chunk := range slices.Chunk(keys, maxKeysPerRead) {
		rows, err := readJobRows(ctx, v.readDB, chunk)
		if err != nil {
			return nil, false, err
		}
		for _, key := range chunk {
			row := rows[key]
			if row == nil {
				continue
			}
			if starter, _ := tables.StarterOf(row.Opts); isStarter[starter] { // the index only says where to look
				firstJobs = append(firstJobs, *row)
			}
		}
	}
	return firstJobs, len(later) == maxStarters || len(indexed) == maxStarters, nil
}

// describeStartedRuns describes the runs of those first jobs that are in the caller's scope.
func (v *Views) describeStartedRuns(ctx context.Context, firstJobs []jobRow) ([]*heddlev1.StartedRun, error) {
	if len(firstJobs) == 0 {
		return nil, nil
	}
	jobs := make([]*heddlev1.Job, len(firstJobs))
	ids := make([]uid.Workflow, len(firstJobs))
	for i := range firstJobs {
		var err error
		jobs[i], err = v.jobFromRow(ctx, &firstJobs[i], time.Time{}) // the state of the job is not used
		if err != nil {
			return nil, err
		}
		ids[i] = firstJobs[i].WorkflowID
	}
	if err := v.showWorkflowsAndKeys(ctx, firstJobs, jobs); err != nil {
		return nil, err
	}
	graphs, err := v.readDB.WorkflowsByID(ctx, ids)
	if err != nil {
		return nil, err
	}
	isOpenGraph := map[uid.Workflow]bool{}
	for _, w := range graphs {
		isOpenGraph[w.ID] = w.State != tables.StateEnded
	}
	scope := access.From(ctx).Scope
	var runs []*heddlev1.StartedRun
	for i, job := range jobs {
		if !scope.HasQueue(job.GetQueue()) || scope.Tenant() != "" && scope.Tenant() != job.GetTenant() {
			continue
		}
		runs = append(runs, &heddlev1.StartedRun{
			Id:     ids[i].String(),
			Kind:   job.GetKind(),
			Unique: cmp.Or(job.GetUnique(), job.GetWorkflowUnique()),
			Open:   isOpenGraph[ids[i]] || firstJobs[i].State != tables.StateEnded,
		})
	}
	return runs, nil
}

// addStartedRuns adds to the count of a cancel or delete the runs that it leaves behind.
//
// A search for a person is about all their runs, whatever the state: an order that has ended may have detached a survey
// that is due tomorrow. So a cancel also searches the ended runs, and a delete adds the open ones to counts.unfinished.
func (v *Views) addStartedRuns(ctx context.Context, action heddlev1.Action, sel *heddlev1.Selection, counts *operationCounts, res *heddlev1.OperationServiceCountResponse) (err error) {
	f := sel.GetFilter()
	mayNamePerson := f != nil && (f.Tag != nil || f.Unique != nil || f.Key != nil || f.Tenant != nil || f.Args != nil) && hasDefaultStates(action, f)
	isIncomplete := res.GetMore()
	if mayNamePerson {
		opposite := proto.CloneOf(f)
		opposite.States = endedStates
		if action == heddlev1.Action_ACTION_DELETE {
			opposite.States = openStates
		}
		more, err := v.forEachMatching(ctx, action, opposite, time.Now().Add(startedRunsBudget), func(rows []jobRow) error {
			if action == heddlev1.Action_ACTION_DELETE {
				res.PassedOver += int64(len(rows))
				_ = counts.unfinished.addRunsOf(rows) // it never fails
			}
			return counts.runs.addRunsOf(rows)
		})
		if err != nil {
			return fmt.Errorf("find started runs: %w", err)
		}
		isIncomplete = isIncomplete || more
	}
	res.StartedRuns, err = v.StartedRuns(ctx, action, counts.runs.sorted())
	switch {
	case len(res.GetStartedRuns().GetRuns()) == 0 && !mayNamePerson:
		res.StartedRuns = nil // most large operations are about jobs that start nothing
	case isIncomplete:
		res.StartedRuns = &heddlev1.StartedRuns{Runs: res.GetStartedRuns().GetRuns(), More: true}
	}
	return err
}

// runSet collects runs, up to one more than maxStarters.
type runSet map[uid.Workflow]bool

// addRunsOf adds the runs of some jobs. It never fails.
func (s runSet) addRunsOf(rows []jobRow) error {
	for i := 0; i < len(rows) && len(s) <= maxStarters; i++ {
		s[rows[i].WorkflowID] = true
	}
	return nil
}

func (s runSet) sorted() []uid.Workflow { return slices.SortedFunc(maps.Keys(s), uid.Compare) }
