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
	byKey := regexp.MustCompile(`Index Scan (Backward )?using jobs_pkey on jobs j .*\n\s+Index Cond: \(+(j\.)?workflow_id = `)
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
		db.SetOrderFlagsSQL, db.StartDelaysSQL, string(db.ListStoppingQuery), string(db.ListUnfinishedQuery),
	} {
		check(s.urgentPool, sql)
	}
	for _, sql := range []string{db.TextDeleteResurrectedJobs, db.TextDeleteMisplacedJobs, db.LeasedRowsSQL} {
		check(s.mainPool, sql)
		check(s.urgentPool, sql)
	}
}

// The retry of a large batch can leave a partition of the ended jobs as empty, and its jobs then end again.
func TestPlansBehindAnEmptyPartition(t *testing.T) {
	s := openStore(t)
	id := newID()
	exec(t, s, `INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, batch, name, outcome, priority, attempt, max_attempts, key)
		SELECT $1, now(), now(), n, 1, 1, 1, n::text, 4, 1, 1, 1, '' FROM generate_series(1, 30000) n`, id)
	exec(t, s, `DELETE FROM finished_jobs WHERE node < 30000`)
	exec(t, s, `VACUUM ANALYZE finished_jobs`)
	scans := regexp.MustCompile(`Scan using \S+ on finished_jobs.*\n(.*)`)
	byKey := regexp.MustCompile(`Index Cond: .*workflow_id = .*\((node|name) (=|>=) `)
	for _, sql := range []string{
		db.NodesByNumberSQL, db.MembersOfSQL, string(db.ReviveJobsQuery), db.SetFinishedSQL, db.KeepEndsSQL, db.FindFinishedSQL, db.PutResultsSQL,
		string(db.TakenNamesQuery), db.SetResultsSQL, db.SetErrorsWithCodesSQL, string(db.LockFinishedLoneQuery), db.SetOrderFlagsSQL, db.StartDelaysSQL,
	} {
		for _, text := range []string{sql, tables.WithDayPartitions(sql, []uid.Workflow{id})} {
			plan, _, _ := strings.Cut(genericPlan(t, s.urgentPool, text), "SubPlan") // that of TakenNames runs only beside replaced jobs
			for _, scan := range scans.FindAllStringSubmatch(plan, -1) {
				if !byKey.MatchString(scan[1]) {
					t.Errorf("%s: ended jobs are not looked up by their keys in\n%s", sql[:strings.IndexByte(sql, '\n')], plan)
					break
				}
			}
		}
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
