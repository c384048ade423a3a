package sdktest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var listRows = heddle.NewKind[int, int]("list rows")

// The total is right here, where jobs run in order. A real engine would run it beside the rows.
func TestAMissingDependencyWarnsAlthoughJobsRunInOrder(t *testing.T) {
	e := sdktest.New(t)
	sdktest.Stub(e, insertRow, 1)
	listRows.Do(e, func(ctx context.Context, rows int) error {
		for row := range rows {
			heddle.Then(ctx).Add(insertRow.Job(row))
		}
		heddle.Then(ctx).Add(readerJob.Job(heddle.None{}, heddle.JobOptions{Name: "total"}))
		return nil
	})
	readerJob.Do(e, func(ctx context.Context, _ heddle.None) error {
		for _, err := range insertRow.AllResults(ctx, "rows") {
			must(t, err)
		}
		return nil
	})
	wf := heddle.NewWorkflow("import")
	wf.Batch("rows").AddFrom(listRows.Job(10))
	run := e.Submit(wf)
	e.Drain()
	wantSubstring(t, fmt.Sprint(run.Logs("rows/total")), "unfinished_jobs=10")
}

func TestAddNowWarnsOfAKeyForDifferentJobs(t *testing.T) {
	// Each call is a key and a row.
	for calls, warnings := range map[string]int{"a1 b2 c2": 0, "a1 b2 a1": 0, "a1 a2 a3": 1} {
		e := sdktest.New(t)
		sdktest.Stub(e, insertRow, 1)
		listRows.Do(e, func(ctx context.Context, _ int) error {
			for call := range strings.FieldsSeq(calls) {
				must(t, heddle.AddNow(ctx, call[:1], func(g *heddle.Group) { g.Add(insertRow.Job(int(call[1]))) }))
			}
			return nil
		})
		wf := heddle.NewWorkflow("import")
		wf.Add(listRows.Job(0, heddle.JobOptions{Name: "list"}))
		run := e.Submit(wf)
		e.Drain()
		same(t, calls, []int{strings.Count(fmt.Sprint(run.Logs("list")), "key=a nodes_not_added=1")}, warnings)
	}
}
