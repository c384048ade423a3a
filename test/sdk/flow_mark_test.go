package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// hasEarlierMark checks that the only problem of the scene's flows is a mark from before a retry.
func (s *scene) hasEarlierMark(mark heddle.Mark) {
	s.t.Helper()
	found := s.found(heddle.JobFilter{Kind: "flow:" + s.name, MarkOpen: true})
	if len(found) != 1 || found[0].Mark != mark || strings.Count(found[0].MarkReason, "from before a retry") != 1 {
		s.t.Fatalf("the open marks are %+v", found)
	}
}

func TestMarksOutlastRetriesThatForget(t *testing.T) {
	fresh := heddle.RetryOptions{Fresh: true}
	// beginsAnew lets a flow return Again after a fresh retry, and then succeed.
	beginsAnew := func(path string) func(*scene) {
		return func(s *scene) {
			s.serve(func(f *heddle.Flow, lap int) (int, error) {
				switch {
				case lap == 1:
					return 0, nil
				case s.release.Load() == 1:
					return 0, s.flow.Again(1)
				}
				f.Undo(func() error { return errors.New("the bank is closed") })
				return 0, errors.New("out of stock")
			})
			var work heddle.Work = s.flow.Job(0)
			if path != "" {
				wf := heddle.NewWorkflow(s.name)
				wf.Add(s.flow.Job(0, heddle.JobOptions{Name: path}))
				work = wf
			}
			run := s.submit(work)
			s.ends(run, heddle.Failed)
			s.release.Add(1)
			s.retry(run, heddle.RetryOptions{Path: path, Fresh: true})
			s.ends(run, heddle.Succeeded)
			s.hasEarlierMark(heddle.MarkUndoFailed)
			s.ok(run.DismissMark(s.ctx, path, ""))
			s.problems()
		}
	}
	playScenes(t, map[string]func(*scene){
		"Again of a flow on its own": beginsAnew(""),
		"Again in a graph":           beginsAnew("order"),
		"a retry from the first call": func(s *scene) {
			s.refundFails()
			run := s.cancelled(s.flow.Job(0))
			s.retry(run, heddle.RetryOptions{Path: item.Name(), Downstream: true})
			s.listens(run)
			s.hasEarlierMark(heddle.MarkUndoFailed)
		},
		"the new life is undone": func(s *scene) {
			s.refundFails()
			run := s.cancelled(s.flow.Job(0))
			s.release.Add(1)
			for range 2 {
				s.retry(run, fresh)
				s.listens(run)
				s.hasEarlierMark(heddle.MarkUndoFailed)
				s.ok(run.Cancel(s.ctx))
				s.ends(run, heddle.Cancelled)
				s.hasEarlierMark(heddle.MarkUndoFailed)
			}
			s.ok(run.DismissMark(s.ctx, "", ""))
			s.retry(run, fresh)
			if st := must(run.Get(s.ctx)); st.Mark != "" || st.MarkOpen {
				s.t.Errorf("status %+v", st)
			}
		},
		"the new life has a problem of its own, which a retry solves": func(s *scene) {
			s.refundFails()
			run := s.submit(s.flow.Job(0))
			s.listens(run)
			s.ok(run.ForceCancel(s.ctx))
			s.ends(run, heddle.Cancelled)
			s.retry(run, fresh)
			s.listens(run)
			s.ok(run.Cancel(s.ctx))
			s.ends(run, heddle.Cancelled)
			s.hasEarlierMark(heddle.MarkUndoFailed)
			s.release.Add(1)
			s.retry(run, heddle.RetryOptions{})
			must(run.Wait(s.ctx))
			s.hasEarlierMark(heddle.MarkUndoSkipped)
		},
	})
}

func TestAMarkNamesTheWayOut(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"it has no parent": func(s *scene) {
			s.refundFails()
			run := s.cancelled(s.flow.Job(0))
			s.says(must(run.Explain(s.ctx, "")), "retry the flow, which resumes compensation")
		},
		"its parent has undone its work": func(s *scene) {
			s.serve(func(f *heddle.Flow, depth int) (int, error) {
				if depth == 0 {
					f.Undo(func() error { return errors.New("the bank is closed") })
					return 0, errors.New("out of stock")
				}
				f.Undo(func() error { return nil })
				must(0, try(f, "reserve", func(context.Context) error { return nil }))
				return s.flow.Run(f, 0, heddle.JobOptions{Name: "inner"})
			})
			run := s.submit(s.flow.Job(1))
			s.ends(run, heddle.Failed)
			for _, answer := range []any{
				must(run.Explain(s.ctx, "inner")),
				errorOf(run.Retry(s.ctx, heddle.RetryOptions{Path: "inner"})),
				errorOf(run.Retry(s.ctx, heddle.RetryOptions{Path: "inner", Downstream: true})),
			} {
				s.says(answer, "manually", "then record it as handled")
				if strings.Contains(fmt.Sprint(answer), "fresh") {
					s.t.Errorf("%v points to a fresh retry", answer)
				}
			}
		},
	})
}
