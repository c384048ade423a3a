package finish

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A job that a handler has finished in its own transaction has succeeded, whatever is told
// of it. Nobody looks for the sake of jobs that succeed or are tried again.
func TestDoneJobsHaveSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, facts, _ := testCompleter(t, nil)
		var asked []uid.Job
		away := true
		c.cfg.FindDoneInTx = func(_ context.Context, jobs []uid.Job) (map[uid.Job][]byte, error) {
			if away {
				away = false
				return nil, &pgconn.PgError{Code: "57P03"}
			}
			asked = append(asked, jobs...)
			return map[uid.Job][]byte{jobID(3): []byte("3"), jobID(4): []byte("4"), jobID(6): nil}, nil
		}
		told := report(3, 3, succeeded)
		told.Result, told.MayBeDoneInTx = []byte("another"), true
		final := report(4, 4, failed)
		final.Error, final.Final = "the mail server is away", true
		if s := statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded), report(2, 2, failed), told, final})); s != "DDDD" {
			t.Errorf("answers %s", s)
		}
		c.End([]raftsched.End{{Lease: fsm.Lease{Job: jobID(5), ID: 5}, Reason: raftsched.EndLost}, {Lease: fsm.Lease{Job: jobID(6), ID: 6}, Reason: raftsched.EndLost}})
		synctest.Wait()
		if want := []uid.Job{jobID(3), jobID(4), jobID(5), jobID(6)}; !slices.Equal(asked, want) {
			t.Errorf("asked for %v, want %v", asked, want)
		}
		ends := make(map[uid.Job]model.Finish)
		for _, group := range facts.calls() {
			for _, f := range group {
				ends[f.Job] = f
			}
		}
		for n, want := range map[int]model.Ending{1: succeeded, 2: failed, 3: succeeded, 4: succeeded, 5: model.EndLost, 6: succeeded} {
			if f := ends[jobID(n)]; f.Ending != want || want == succeeded && (f.WillRetry || f.Error != "") {
				t.Errorf("job %d ends as %+v, want %v", n, f, want)
			}
		}
		if string(ends[jobID(3)].Result) != "3" || string(ends[jobID(4)].Result) != "4" {
			t.Errorf("results %q and %q are not the first ones", ends[jobID(3)].Result, ends[jobID(4)].Result)
		}
	})
}
