package views

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxOriginDepth is through how many starters a run is traced back. A run with a longer line is listed.
const maxOriginDepth = 20

// newKeysFilter parses the filter of a list of idempotency keys. Its open_at also lets through the runs that were
// created later, and filterRepeatable decides about those.
func (v *Views) newKeysFilter(ctx context.Context, asked *heddlev1.JobFilter) (*jobFilter, error) {
	if err := checkFilter(asked); err != nil {
		return nil, err
	}
	anyAge := proto.CloneOf(asked)
	if anyAge != nil {
		anyAge.OpenAt = nil
	}
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: anyAge})
	if err != nil {
		return nil, err
	}
	f.openAt = timeOrNil(asked.GetOpenAt())
	return f, nil
}

// filterRepeatable returns the jobs that a restore of a backup may make Heddle repeat: those of the runs that existed at the
// time of the backup, of the runs that schedules have started, and of all that has followed from these.
func (v *Views) filterRepeatable(ctx context.Context, rows []jobRow, backupAt time.Time) ([]jobRow, error) {
	ancestors := map[uid.Workflow]uid.Workflow{} // for each undecided run, the earliest one that it is known to follow from
	for i := range rows {
		ancestors[rows[i].WorkflowID] = rows[i].WorkflowID
	}
	isNewWork := map[uid.Workflow]bool{}
	for depth := 0; depth < maxOriginDepth && len(ancestors) > 0; depth++ {
		var asked []uid.Workflow
		for _, ancestor := range ancestors {
			asked = append(asked, ancestor)
		}
		origins, err := v.readRunOrigins(ctx, asked)
		if err != nil {
			return nil, err
		}
		for run, ancestor := range ancestors {
			origin := origins[ancestor]
			isOld := !uid.Time(ancestor).After(backupAt)
			if !isOld && origin.earlier != (uid.Workflow{}) {
				ancestors[run] = origin.earlier
				continue
			}
			isNewWork[run] = !isOld && origin.isSubmitted
			delete(ancestors, run)
		}
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool { return isNewWork[r.WorkflowID] }), nil
}

// runOrigin says where a run comes from. It is zero for the run of a schedule's time, and for one that is gone.
type runOrigin struct {
	earlier     uid.Workflow // the first run of its chain, or else its starter
	isSubmitted bool         // it follows from no other work
}

func (v *Views) readRunOrigins(ctx context.Context, runs []uid.Workflow) (map[uid.Workflow]runOrigin, error) {
	chains, err := flows.ResolveAll(ctx, v.readDB, runs)
	if err != nil {
		return nil, err
	}
	firstJobs, err := v.readDB.OptionsOfFirstJobs(ctx, db.OptionsOfFirstJobsParams(tables.SpanOf(runs)))
	if err != nil {
		return nil, err
	}
	origins := make(map[uid.Workflow]runOrigin, len(firstJobs))
	for _, job := range firstJobs {
		options := &heddlev1.JobOptions{}
		if err := proto.Unmarshal(job.Opts, options); err != nil {
			return nil, err
		}
		earlier, _ := tables.StarterOf(job.Opts)
		if first := chains[job.ID].First; first != job.ID {
			earlier = first
		}
		origins[job.ID] = runOrigin{earlier: earlier, isSubmitted: earlier == uid.Workflow{} && len(options.GetKeyStamp()) == 0}
	}
	return origins, nil
}
