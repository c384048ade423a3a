package dispatch

import (
	"slices"
	"testing"
)

// Session 1 has had the first rounds of two flows, and session 2 polls first.
func TestAFlowReturnsToItsSession(t *testing.T) {
	flows, both := []string{"flow:f"}, []string{"flow:f", "x"}
	for name, c := range map[string]struct {
		slots     int
		kinds     []string
		attempt   int16
		urgentJob bool
		want      []uint64
	}{
		"it has room":          {slots: 2, kinds: flows, want: []uint64{1, 1}},
		"it has room for one":  {slots: 1, kinds: flows, want: []uint64{1, 2}},
		"it has no poll":       {want: []uint64{2, 2}},
		"it has another class": {slots: 2, kinds: both, want: []uint64{1, 1}},
		"it has left the kind": {slots: 2, kinds: []string{"x"}, want: []uint64{2, 2}},
		"it has urgent work":   {slots: 1, kinds: both, urgentJob: true, want: []uint64{2, 2}},
		"the rounds failed":    {slots: 2, kinds: flows, attempt: 1, want: []uint64{2, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{})
			r.routes[5] = Route{ID: 5, Queue: "a", Kind: "flow:f"}
			r.d.SetRoutes([]Route{r.routes[5]})
			poll := func(session uint64, slots int, kinds []string) {
				r.pollNo++
				r.add(Poll{Session: session, Poll: r.pollNo, Max: slots, Queues: []Queue{{Name: "a"}}, Kinds: kinds})
			}
			rows := r.rows(5, 2)
			poll(1, 2, flows)
			r.ready(rows...)
			r.serveAll()
			r.wantRows(r.take(10), rows)
			r.end(rows[0].Job)
			r.end(rows[1].Job)

			poll(2, 2, flows)
			poll(1, c.slots, c.kinds)
			if c.urgentJob {
				job := r.row(1, 0)
				job.Priority = 1
				r.ready(job)
			}
			for i := range rows {
				rows[i].Turn++
				rows[i].Attempt = c.attempt
			}
			r.ready(rows...)
			r.serveAll()
			var sessions []uint64
			var matched []Row
			for _, m := range r.match(10) {
				if m.Row.Lane.Route == 5 {
					sessions = append(sessions, m.Session)
					matched = append(matched, m.Row)
				}
			}
			r.wantRows(matched, rows)
			if !slices.Equal(sessions, c.want) {
				t.Errorf("the flows have gone to the sessions %v, want %v", sessions, c.want)
			}
		})
	}
}
