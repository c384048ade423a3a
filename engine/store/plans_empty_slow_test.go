//go:build slow

package store

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// A vacuum that finds all jobs ended leaves behind that there is none, whatever
// comes until the next one. What looks jobs up by their keys goes on doing so: to
// walk them all instead, for each of its rows, would take minutes for the burst
// that follows.
func TestPlansBehindAnEmptyTable(t *testing.T) {
	rounds.Long(t)
	s := openStore(t)
	emptied(t, s)
	byKey := regexp.MustCompile(`Index Scan using jobs_pkey on jobs j .*\n\s+Index Cond: \(+(j\.)?workflow_id = `)
	check := func(pool *pgxpool.Pool, sql string) {
		plan := genericPlan(t, pool, sql)
		if looked := len(byKey.FindAllString(plan, -1)); looked == 0 || looked != len(regexp.MustCompile(` on jobs j .*\n.*(Scan|Cond|Filter)`).FindAllString(plan, -1)) {
			t.Errorf("%s: jobs are not looked up by their keys in\n%s", sql[:strings.IndexByte(sql, '\n')], plan)
		}
	}
	for _, sql := range []string{
		db.FinishLoneSQL, db.FinishNodesSQL, db.RequeueJobsSQL, db.FindOpenSQL, db.EdgesOfEndsSQL, db.NodesByNumberSQL, db.MembersOfSQL,
		db.ReleaseJobsSQL, db.SetJobsSQL, db.EndJobsSQL, db.RunJobsNowSQL,
		db.StoreStepsSQL, db.FindStepsSQL, db.FindDoneSQL,
	} {
		check(s.urgentPool, sql)
	}
	for _, sql := range []string{db.TextDeleteResurrectedJobs, db.TextDeleteMisplacedJobs, db.LeasedRowsSQL} {
		check(s.mainPool, sql)
		check(s.urgentPool, sql)
	}
}

// The same of a plan that was made in a new database: it looks ends and steps up by their workflows.
func TestPlanThatDropsStepResults(t *testing.T) {
	s := openStore(t)
	for _, sql := range []string{db.DropStepResultsSQL, tables.WithDayPartitions(db.DropStepResultsSQL, []uid.Workflow{newID()})} {
		if plan := genericPlan(t, s.urgentPool, sql); strings.Count(plan, "Index Scan") != strings.Count(plan, "Index Cond: ((workflow_id = ") {
			t.Errorf("a table is walked through in\n%s", plan)
		}
	}
}
