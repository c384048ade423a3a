package store

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Statements that compare many ids with the history look only into the days from the
// first to the last: with years of history, each submission would read all of it.
// Here these bounds are NULL, so that no partition is left in a plan.
func TestOnlyTheDaysOfTheIDsAreRead(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	if err := s.EnsurePartitions(t.Context()); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("../../internal/gen/db/*.sql.go")
	if err != nil {
		t.Fatal(err)
	}
	statement := regexp.MustCompile("(?s)= `(-- name: (\\w+) .*?)`")
	history := regexp.MustCompile(`(FROM|USING) (finished_jobs|payloads|attempts|edges)( \w+)?\s+WHERE (\w+\.)?workflow_id = ANY\(`)
	partition := regexp.MustCompile(`Scan.* on (finished_jobs|payloads|attempts|edges)_\d{8}`)
	found := 0
	for _, f := range files {
		source, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range statement.FindAllStringSubmatch(string(source), -1) {
			if !history.MatchString(m[1]) {
				continue
			}
			found++
			if plan := genericPlan(t, s.urgentPool, m[1]); partition.MatchString(plan) {
				t.Errorf("%s reads all days:\n%s", m[2], plan)
			}
		}
	}
	if found == 0 {
		t.Error("no statement compares ids with the history")
	}
}

// Statements over workflows of one recent day lock no partition of another one.
func TestOneRecentDayIsReadByItsName(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	if err := s.EnsurePartitions(t.Context()); err != nil {
		t.Fatal(err)
	}
	anyDay := regexp.MustCompile(`_\d{8}`)
	today := tables.DayOf(time.Now())
	at := func(d tables.Day) uid.Workflow { return uid.First(d.Time().Add(time.Hour)) }
	for _, sql := range []string{
		string(db.EdgesOutQuery), string(db.EdgesInQuery), string(db.EdgesOfEndsQuery), string(db.MembersOfQuery), string(db.NodesByNumberQuery), db.TextDeleteResurrectedJobs,
		db.TextFindLoneJobs, db.TextRefuseTakenIDs, db.TextRefuseIDsOfLoneJobs, string(db.FindFinishedQuery), string(db.FindAttemptsQuery), db.PutResultsSQL,
	} {
		for _, other := range [][]uid.Workflow{nil, {at(today), at(today - 1)}, {at(today - 2)}, {at(today + 2)}} {
			if got := tables.WithDayPartitions(sql, other); got != sql {
				t.Errorf("%v: %s", other, got)
			}
		}
		for d := today - 1; d <= today+1; d++ {
			plan := genericPlan(t, s.urgentPool, tables.WithDayPartitions(sql, []uid.Workflow{at(d)}, nil, []uid.Workflow{d.First()}))
			if rest := strings.ReplaceAll(plan, d.Suffix(), ""); rest == plan || anyDay.MatchString(rest) {
				t.Errorf("of %s:\n%s", d.Suffix(), plan)
			}
		}
	}
}
