package dispatch

import "testing"

func TestPollsForRoundsAndForJobsStandSideBySide(t *testing.T) {
	r := newRig(t, Config{})
	r.routes[5] = Route{ID: 5, Queue: "a", Kind: "flow:f"}
	r.d.SetRoutes([]Route{r.routes[5]})
	poll := func(only PollFor, slots int) {
		r.pollNo++
		r.add(Poll{Session: 1, Poll: r.pollNo, Max: slots, Queues: []Queue{{Name: "a"}}, Kinds: []string{"flow:f", "x"}, Only: only})
	}
	jobs := r.rows(1, 100)
	r.ready(jobs...)
	poll(PollForRounds, 10)
	poll(PollForJobs, 2)
	r.serveAll()
	r.wantRows(r.take(100), jobs[:2])

	round := r.row(5, 0) // it is due later than all jobs
	r.ready(round)
	r.serveAll()
	r.wantRows(r.take(100), []Row{round})

	r.ready(r.row(5, 1000))
	poll(PollForJobs, 1)
	r.serveAll()
	r.wantRows(r.take(100), jobs[2:3])
}
