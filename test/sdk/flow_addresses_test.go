package sdk

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// chainScene has a flow that begins anew at each message, and ends at a negative one. Its first runs are gone, as after retention.
type chainScene struct {
	*scene
	next heddle.Signal[int]
	// dropped is a run that Again has started, and that is no longer stored.
	dropped *heddle.Run
	live    *heddle.Run
}

func beginChain(host *scene) *chainScene {
	s := &chainScene{scene: host, next: heddle.NewSignal[int]("next")}
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.flow.Handle(w, func(f *heddle.Flow, runs int) (int, error) {
			f.Publish(runs)
			if s.next.Receive(f) < 0 {
				return runs, nil
			}
			return 0, s.flow.Again(runs + 1)
		})
	})
	s.live = s.submit(s.flow.Job(1))
	first := s.continueChain()
	s.dropped = s.continueChain()
	s.drop(first, s.dropped)
	return s
}

// continueChain lets the flow begin anew, and returns the run that has ended.
func (s *chainScene) continueChain() (ended *heddle.Run) {
	ended = s.live
	s.ok(s.next.Post(s.ctx, ended, 1))
	s.until("the next run", func() bool {
		s.live = must(ended.Live(s.ctx))
		return s.live.ID() != ended.ID()
	})
	return ended
}

func (s *chainScene) drop(runs ...*heddle.Run) {
	for _, run := range runs {
		s.ok(run.Delete(s.ctx))
		shownAs(s.t, "the rows of a dropped run", s.count(`SELECT count(*) FROM flows WHERE workflow_id = $1`, run.ID()), "0")
	}
}

func (s *chainScene) endsInRun(number int) {
	shownAs(s.t, "the result", must(s.flow.ResultOf(s.ctx, s.dropped, "")), strconv.Itoa(number))
}

// Whatever follows a chain takes the id of any of its runs, also of one that retention has dropped.
func TestTheIDsOfDroppedRunsLeadToTheirFlow(t *testing.T) {
	uses := map[string]func(s *chainScene){
		"Post and ResultOf": func(s *chainScene) {
			s.ok(s.next.Post(s.ctx, s.dropped, -1))
			s.endsInRun(3)
		},
		"TellAt": func(s *chainScene) {
			sender := heddle.NewFlowKind[string, heddle.None](s.name + ".sender")
			s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
				sender.Do(w, func(f *heddle.Flow, address string) error {
					_, err := s.next.TellAt(f, address, -1).Get()
					return err
				})
			})
			s.ends(s.submit(sender.Job(s.dropped.ID()+"/1")), heddle.Succeeded)
			s.endsInRun(3)
		},
		"a wait for it": func(s *chainScene) {
			waiter := s.submitWait(heddle.Ended(s.dropped.ID(), asOther))
			s.continueChain()
			s.ok(s.next.Post(s.ctx, s.live, -1))
			s.waitEnds(waiter, heddle.Succeeded, "4")
		},
		"Published": func(s *chainScene) {
			s.until("the state of the third run", func() bool {
				var runs int
				s.ok(s.dropped.Published(s.ctx, "", &runs))
				return runs == 3
			})
		},
		"Pause, Cancel and DeleteFlow": func(s *chainScene) {
			s.ok(s.dropped.Pause(s.ctx))
			s.ok(s.dropped.Resume(s.ctx))
			s.ok(s.dropped.Cancel(s.ctx))
			s.ends(s.dropped, heddle.Cancelled)
			shownAs(s.t, "the deleted runs", must(s.dropped.DeleteFlow(s.ctx)), "1")
			if err := s.next.Post(s.ctx, s.dropped, 1); !errors.Is(err, heddle.ErrNotFound) {
				s.t.Errorf("a post after the delete: %v", err)
			}
		},
		"runs keep short ids of their own": func(s *chainScene) {
			var ends []string
			for range 20 {
				id := s.continueChain().ID()
				ends = append(ends, id[len(id)-8:])
			}
			slices.Sort(ends)
			shownAs(s.t, "the different ends", len(slices.Compact(ends)), "20")
		},
		"other work under such an id stays its own run": func(s *chainScene) {
			own := s.submit(workflowOfJobs(heddle.WorkflowOptions{ID: s.dropped.ID()}, s.job.Job("")))
			shownAs(s.t, "its live run", must(own.Live(s.ctx)).ID(), own.ID())
		},
		"an id with another code leads nowhere": func(s *chainScene) {
			id := s.dropped.ID()
			other := id[:len(id)-8] + strings.Repeat("0", 8)
			if err := s.next.Post(s.ctx, s.c.Run(other), 1); !errors.Is(err, heddle.ErrNotFound) {
				s.t.Errorf("a post to %s: %v", other, err)
			}
		},
		"a chain whose ids are from an earlier release": func(s *chainScene) {
			// The live run now has no code of its chain in its id.
			origin := s.submit(s.job.Job("")).ID()
			must(s.db.Exec(s.ctx, `UPDATE flows SET origin = $2 WHERE workflow_id = $1`, s.live.ID(), origin))
			uncoded := s.continueChain()
			s.dropped = s.continueChain()
			s.drop(uncoded, s.dropped)
			s.ok(s.next.Post(s.ctx, s.dropped, -1))
			s.endsInRun(5)
		},
	}
	scenes := map[string]func(*scene){}
	for name, use := range uses {
		scenes[name] = func(host *scene) { use(beginChain(host)) }
	}
	playScenes(t, scenes)
}
