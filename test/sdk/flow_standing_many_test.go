package sdk

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

var standingFlows = flag.Int("standing.flows", 10_100, "how many flows TestFewFailingFlowsAmongMany puts at each of two calls")

// copyFlow stores copies of a parked flow's row, without its calls and children. They have stood longer than the flow itself.
func (s *scene) copyFlow(run *heddle.Run, copies int) {
	s.t.Helper()
	s.ok(errorOf(s.db.Exec(s.ctx, `
		INSERT INTO jobs (workflow_id, run_at, node, route, turn, flags, need, state, priority, max_attempts, key, writes,
		                  stand_call, stand_for, stand_undoing, stand_since, stand_turn, stand_writes)
		SELECT (left(j.workflow_id::text, 24) || lpad(to_hex(n), 12, '0'))::uuid, j.run_at, 1, j.route, j.turn, j.flags, j.need, j.state, j.priority, j.max_attempts,
		       'copy', j.writes, j.stand_call, j.stand_for, j.stand_undoing, j.stand_since - n * interval '1 second', j.stand_turn, j.stand_writes
		  FROM jobs j, generate_series(1, $2::int4) n WHERE j.workflow_id = $1 AND j.node = 1`, run.ID(), copies)))
	s.t.Cleanup(func() { s.ok(errorOf(s.db.Exec(s.ctx, `DELETE FROM jobs WHERE key = 'copy'`))) }) // the oracle would miss their calls
}

func TestFewFailingFlowsAmongMany(t *testing.T) {
	playScenes(t, map[string]func(*scene){"the bound hides no row": func(s *scene) {
		s.failsOn("bad")
		s.serve(func(f *heddle.Flow, n int) (int, error) {
			f.Sleep("nap", time.Duration(max(1-n, 0))*time.Hour)
			if n == 1 {
				return 0, errorOf(s.job.Run(f, "", named("label", noWorker)))
			}
			return 0, errorOf(s.job.Run(f, "bad", named("label", slowly)))
		})
		for range 6 {
			s.submit(s.flow.Job(2))
		}
		sleeping, waiting := s.submit(s.flow.Job(0)), s.submit(s.flow.Job(1))
		napping := s.stands("nap time 1", "label job 1", "label failing_job 6").GetRows()[0].GetStanding().GetSince().AsTime()
		s.copyFlow(sleeping, *standingFlows)
		s.copyFlow(waiting, *standingFlows)

		began := time.Now()
		flows := api(s, heddlev1connect.NewFlowServiceClient)
		rows := viewed(s.place, flows.Standings, &heddlev1.FlowServiceStandingsRequest{Kind: s.name}).GetKinds()[0].GetRows()
		s.t.Log("the table took", time.Since(began))
		var got []string
		for _, r := range rows {
			got = append(got, fmt.Sprint(rowText(r), " ", r.GetFlows().GetMore()))
		}
		shownAs(s.t, "rows", strings.Join(got, ", "), "nap time 10000 true, label job 10000 true, label failing_job 6 false")
		shownAs(s.t, "the oldest", napping.Sub(rows[0].GetStanding().GetSince().AsTime()).Seconds(), fmt.Sprint(float64(*standingFlows)))
		shownAs(s.t, "listed of the small row", len(s.listed(rows[2].GetFilter())), "6")

		req := &heddlev1.JobServiceListRequest{Filter: rows[0].GetFilter(), PageSize: 500}
		for listed := 0; listed < 1000; {
			page := viewed(s.place, api(s, heddlev1connect.NewJobServiceClient).List, req)
			for _, j := range page.GetJobs() {
				shownAs(s.t, "listed of a large row", standingText(j.GetStanding()), "nap time")
			}
			listed, req.PageToken = listed+len(page.GetJobs()), page.GetNextPageToken()
			if req.PageToken == "" {
				s.t.Fatalf("the list of a large row ends after %d flows", listed)
			}
		}
	}})
}
