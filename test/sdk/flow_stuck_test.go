package sdk

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

// api returns a client of one service of the engine.
func api[T any](s *scene, service func(connect.HTTPClient, string, ...connect.ClientOption) T) T {
	client := &http.Client{Transport: &http.Transport{}}
	s.t.Cleanup(client.CloseIdleConnections)
	return service(client, s.addr)
}

// stuckOn waits until a flow of the run is stuck with a text in its error.
func (s *scene) stuckOn(run *heddle.Run, text string) (found *heddle.JobStatus) {
	s.t.Helper()
	s.until("a flow that is stuck on "+text, func() bool {
		for _, j := range s.found(heddle.JobFilter{WorkflowID: run.ID(), Stuck: true}) {
			if j.Stuck != nil && strings.Contains(j.Stuck.Error, text) {
				found = j
			}
		}
		return found != nil
	})
	return found
}

func (s *scene) found(f heddle.JobFilter) (all []*heddle.JobStatus) {
	s.t.Helper()
	for j, err := range s.c.Jobs(s.ctx, f) {
		s.ok(err)
		all = append(all, j)
	}
	return all
}

// problems waits until the overview has exactly these problems of the scene's flow, as "title: count", and returns them.
func (s *scene) problems(want ...string) (own []*heddlev1.Problem) {
	s.t.Helper()
	live := api(s, heddlev1connect.NewLiveServiceClient)
	s.until(fmt.Sprint("the problems ", want), func() bool {
		look := must(live.Look(s.ctx, connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}})))
		own = slices.DeleteFunc(look.Msg.GetSight().GetOverview().GetProblems(), func(p *heddlev1.Problem) bool { return p.GetSubject() != "flow:"+s.name })
		var got []string
		for _, p := range own {
			got = append(got, fmt.Sprintf("%s: %d", strings.TrimPrefix(p.GetTitle(), p.GetSubject()+" "), p.GetCount().GetN()))
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
	return own
}

// says checks that a text has all parts.
func (s *scene) says(what any, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if text := fmt.Sprint(what); !strings.Contains(text, part) {
			s.t.Errorf("%q is not in %q", part, text)
		}
	}
}

func (s *scene) audited(run *heddle.Run, action, note string, want int) {
	s.t.Helper()
	if n := s.count(`SELECT count(*) FROM audit WHERE workflow_id = $1 AND action = $2 AND note = $3 AND author <> ''`, run.ID(), action, note); n != want {
		s.t.Errorf("the audit has %d rows of %q, want %d", n, action, want)
	}
}

// dismisses repeats a Dismiss that meets a round of its flow.
func (s *scene) dismisses(run *heddle.Run, path string, result any) (err error) {
	s.t.Helper()
	s.until("a moment between two rounds", func() bool {
		err = run.Dismiss(s.ctx, path, result, "by hand")
		return err == nil || !strings.Contains(err.Error(), "running right now")
	})
	return err
}

// effect is a step that notes its name.
func (s *scene) effect(f *heddle.Flow, name string) error {
	return try(f, name, func(context.Context) error { s.note(name); return nil })
}

// refundFails serves a flow that pays and waits, and whose refund fails in the first release. With argument 1, it runs such a flow.
func (s *scene) refundFails() {
	s.serve(func(f *heddle.Flow, n int) (int, error) {
		if n == 1 {
			return s.flow.Run(f, 0, heddle.JobOptions{Name: "inner"})
		}
		f.Undo(func() error { return try(f, "refund", func(context.Context) error { return s.broken() }) })
		item.Receive(f)
		return 0, nil
	})
}

// cancelled starts work, and cancels it once a flow in it is waiting.
func (s *scene) cancelled(work heddle.Work) *heddle.Run {
	s.t.Helper()
	run := s.submit(work)
	s.listens(run)
	s.ok(run.Cancel(s.ctx))
	s.ends(run, heddle.Cancelled)
	return run
}

func (s *scene) flowView(run *heddle.Run) *heddlev1.FlowServiceGetResponse {
	return must(api(s, heddlev1connect.NewFlowServiceClient).Get(s.ctx, connect.NewRequest(&heddlev1.FlowServiceGetRequest{Id: run.ID()}))).Msg
}

func TestMarksAreSeenAndDismissed(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"a failed refund does not look like a cancel": func(s *scene) {
			s.refundFails()
			run := s.cancelled(s.flow.Job(0))
			if st := must(run.Get(s.ctx)); st.Mark != heddle.MarkUndoFailed || !st.MarkOpen || st.OpenMarks != 1 || st.MarkReason == "" {
				s.t.Errorf("status %+v", st)
			}
			var failures []heddle.JobFailure
			for f, err := range run.Failures(s.ctx) {
				s.ok(err)
				failures = append(failures, f)
			}
			if len(failures) != 1 || failures[0].Mark != heddle.MarkUndoFailed {
				s.t.Errorf("failures %+v", failures)
			}
			s.says(must(run.Explain(s.ctx, "")), `the mark "undo failed"`, "heddle dismiss-mark")
			calls := s.flowView(run).GetCalls()
			if undo := calls[len(calls)-2]; undo.GetName() != "undo" || undo.GetState() != heddlev1.State_STATE_FAILED || !strings.Contains(undo.GetError(), "broken") {
				s.t.Errorf("the undoing is %v", undo)
			}
			s.says(must(url.QueryUnescape(s.problems(`has the compensation status "undo failed": 1`)[0].GetPath())), "undo:failed problem:mark")

			s.release.Add(1)
			s.retry(run, heddle.RetryOptions{})
			must(run.Wait(s.ctx))
			if st := must(run.Get(s.ctx)); st.Mark != heddle.MarkUndone || st.MarkOpen {
				s.t.Errorf("after the retry: %+v", st)
			}
		},
		"one mark is dismissed, and then the others": func(s *scene) {
			s.refundFails()
			kind := "flow:" + s.name
			first, nested := s.cancelled(s.flow.Job(0)), s.cancelled(s.flow.Job(1))
			s.cancelled(s.flow.Job(0))
			s.problems(`has the compensation status "undo failed": 3`)
			if c := s.flowView(nested).GetCalls()[0]; c.GetMark() != heddlev1.Mark_MARK_UNDO_FAILED {
				s.t.Errorf("the child is %v", c)
			}
			for range 2 {
				s.ok(first.DismissMark(s.ctx, "", "refunded"))
			}
			s.audited(first, "dismiss mark", "refunded", 1)
			if st := must(first.Get(s.ctx)); st.State != heddle.StateCancelled || st.Mark != heddle.MarkUndoFailed || st.MarkOpen {
				s.t.Errorf("status %+v", st)
			}
			s.refuses(heddle.ErrNotFound, nested.DismissMark(s.ctx, "outer", ""))
			s.refuses(heddle.ErrInvalid, errorOf(s.c.DismissMarks(s.ctx, heddle.JobFilter{}, "")))
			s.refuses(heddle.ErrInvalid, errorOf(s.c.DismissMarks(s.ctx, heddle.JobFilter{Mark: "failed"}, "")))
			failed := heddle.JobFilter{Kind: kind, Mark: heddle.MarkUndoFailed}
			if op := must(must(s.c.DismissMarks(s.ctx, failed, "all")).Wait(s.ctx)); op.Changed != 2 || op.Total != 2 {
				s.t.Errorf("operation %+v", op)
			}
			s.audited(nested, "dismiss mark", "all", 1)
			if marked, open := s.found(failed), s.found(heddle.JobFilter{Kind: kind, Mark: heddle.MarkUndoFailed, MarkOpen: true}); len(marked) != 3 || len(open) != 0 {
				s.t.Errorf("%d marks, of which %d are open", len(marked), len(open))
			}
			s.problems()
		},
		"a list of marks has pages, and the other conditions hold": func(s *scene) {
			s.refundFails()
			var want []string
			for i := range 5 {
				run := s.cancelled(s.flow.Job(0, heddle.JobOptions{Unique: fmt.Sprint(s.name, i), Tags: []string{fmt.Sprint(s.name, i%2)}}))
				want = append([]string{run.ID()}, want...)
			}
			jobs := api(s, heddlev1connect.NewJobServiceClient)
			req := &heddlev1.JobServiceListRequest{PageSize: 2, Filter: &heddlev1.JobFilter{
				Kind: new("flow:" + s.name), MarkOpen: true, States: []heddlev1.State{heddlev1.State_STATE_CANCELLED},
			}}
			var got []string
			for more := true; more; more = req.GetPageToken() != "" {
				res := must(jobs.List(s.ctx, connect.NewRequest(req))).Msg
				for _, j := range res.GetJobs() {
					got = append(got, j.GetWorkflowId())
				}
				req.PageToken = res.GetNextPageToken()
			}
			if !slices.Equal(got, want) {
				s.t.Errorf("the pages have %v, want %v", got, want)
			}
			for n, f := range map[int]heddle.JobFilter{
				0: {Unique: s.name + "1", Mark: heddle.MarkUndone}, 1: {Unique: s.name + "1", MarkOpen: true}, 2: {Tag: s.name + "1", Mark: heddle.MarkUndoFailed},
			} {
				if found := s.found(f); len(found) != n {
					s.t.Errorf("%+v finds %d, want %d", f, len(found), n)
				}
			}
		},
		"to declare a flow succeeded leaves its mark open": func(s *scene) {
			s.refundFails()
			one, many := s.cancelled(s.flow.Job(0)), s.cancelled(s.flow.Job(0))
			s.ok(one.Dismiss(s.ctx, "", 7, ""))
			must(api(s, heddlev1connect.NewOperationServiceClient).Start(s.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
				Id: many.ID(), Action: heddlev1.Action_ACTION_DISMISS, Selection: &heddlev1.Selection{Ids: []string{many.ID() + "/1"}},
			})))
			must(s.c.Operation(many.ID()).Wait(s.ctx))
			for _, run := range []*heddle.Run{one, many} {
				if st := must(run.Get(s.ctx)); st.State != heddle.StateSucceeded || st.Mark != heddle.MarkUndoFailed || !st.MarkOpen {
					s.t.Errorf("status %+v", st)
				}
				s.says(must(run.Explain(s.ctx, "")), "undo the remaining work manually")
			}
			s.problems(`has the compensation status "undo failed": 2`)
		},
		"a delete counts the marks, and leaves them in the audit": func(s *scene) {
			s.refundFails()
			run := s.cancelled(s.flow.Job(0))
			n := must(api(s, heddlev1connect.NewOperationServiceClient).Count(s.ctx, connect.NewRequest(&heddlev1.OperationServiceCountRequest{
				Action: heddlev1.Action_ACTION_DELETE, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{WorkflowId: new(run.ID())}},
			})))
			s.ok(run.Delete(s.ctx))
			kept := s.count(`SELECT count(*) FROM audit WHERE action = 'delete marked flow' AND note = $1`, run.ID()+"/1, undo failed")
			if n.Msg.GetOpenMarks() != 1 || kept != 1 {
				s.t.Errorf("the count is %v, and the audit has %d rows", n.Msg, kept)
			}
		},
	})
}

func TestWaysOutOfBeingStuck(t *testing.T) {
	// owing starts a flow with two undo functions. The second release ends the function between them, as between does.
	owing := func(s *scene, between func() error) *heddle.Run {
		run := s.start(func(f *heddle.Flow) error {
			f.Undo(func() error { return s.effect(f, "release") })
			if s.release.Load() == 1 {
				return between()
			}
			f.Undo(func() error { return s.effect(f, "refund") })
			item.Receive(f)
			return nil
		})
		s.deploy(run)
		return run
	}
	cancel := func(s *scene, run *heddle.Run, path string) *heddlev1.CancelResponse {
		req := &heddlev1.CancelRequest{WorkflowId: run.ID(), Path: path}
		return must(api(s, heddlev1connect.NewWorkflowServiceClient).Cancel(s.ctx, connect.NewRequest(req))).Msg
	}
	large := strings.Repeat("x", 2<<20)
	// replaces starts a flow whose answer at the path is too large. With depth 1, a flow around it is submitted.
	replaces := func(depth int, path string, read func(s *scene, f *heddle.Flow) (string, error)) func(*scene) {
		return func(s *scene) {
			s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
				heddle.NewKind[int, string](s.name+".text").Handle(w, func(_ context.Context, n int) (string, error) { return large[:n], nil })
			})
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n > 0 {
					return s.flow.Run(f, n-1, heddle.JobOptions{Name: "order"})
				}
				for i := range 20 { // so many that the worker caches them
					must(0, try(f, fmt.Sprint("early", i), func(context.Context) error { return nil }))
				}
				text, err := read(s, f)
				return len(text), err
			})
			run := s.submit(s.flow.Job(depth))
			s.stuckOn(run, "")
			around := strings.Repeat("order/", depth)
			s.says(s.dismisses(run, around+"early3", nil), `then made the call "early4"`)
			s.refuses(heddle.ErrNotFound, run.Dismiss(s.ctx, path+"0", "small", ""))
			s.says(run.Dismiss(s.ctx, strings.TrimSuffix(around, "/"), nil, ""), "dismissing it would not help", "replace that result (heddle dismiss --result)")
			s.ok(s.dismisses(run, path, "small"))
			s.ends(run, heddle.Succeeded)
			if n := must(s.flow.ResultOf(s.ctx, run, "")); n != len("small") {
				s.t.Errorf("the flow has read %d bytes", n)
			}
			s.refuses(heddle.ErrRefused, run.Dismiss(s.ctx, path, "other", ""))
		}
	}
	step := func(_ *scene, f *heddle.Flow) (string, error) {
		return heddle.RunStep(f, "pdf/invoice", func(context.Context) (string, error) { return large, nil })
	}
	member := func(s *scene, f *heddle.Flow) (string, error) {
		texts, err := heddle.NewKind[int, string](s.name+".text").Map(f, []int{0, len(large), 0}, heddle.JobOptions{Name: "texts"})
		return strings.Join(texts, ""), err
	}
	playScenes(t, map[string]func(*scene){
		"the answer of a step":          replaces(0, "pdf/invoice", step),
		"that of a nested flow's step":  replaces(1, "order/pdf/invoice", step),
		"that of a job of a Map":        replaces(0, "texts/2", member),
		"that of a job of a nested Map": replaces(1, "order/texts/2", member),
		"a new check above an Undo is waived": func(s *scene) {
			run := owing(s, func() error { return errors.New("no VAT number") })
			if j := s.stuckOn(run, "has to run 2 undo functions"); !j.Stuck.Waivable || j.Stuck.CancelWaits != "" {
				s.t.Errorf("stuck: %+v", j.Stuck)
			}
			s.sticks("no VAT number")
			s.problems("is stuck: 1")
			s.says(run.Dismiss(s.ctx, "", 7, ""), "you cannot set its result")
			s.ok(run.Dismiss(s.ctx, "", nil, "never paid"))
			s.endsWith(run, heddle.Failed, "release")
			s.audited(run, "waive undo", "never paid", 1)
			s.says(run.Dismiss(s.ctx, "", nil, "never paid"), "dismiss-mark")
			operations := api(s, heddlev1connect.NewOperationServiceClient)
			many := &heddlev1.OperationServiceStartRequest{
				Id: run.ID(), Action: heddlev1.Action_ACTION_DISMISS, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{Stuck: true}},
			}
			s.says(errorOf(operations.Start(s.ctx, connect.NewRequest(many))), "by its id")
			many.Selection = &heddlev1.Selection{Ids: []string{run.ID() + "/1"}}
			must(operations.Start(s.ctx, connect.NewRequest(many)))
			if op := must(s.c.Operation(run.ID()).Wait(s.ctx)); op.Changed != 0 {
				s.t.Errorf("operation %+v", op)
			}
			if st := must(run.Get(s.ctx)); st.Mark != heddle.MarkUndoSkipped || st.Stuck != nil {
				s.t.Errorf("status %+v", st)
			}
		},
		"a cancel waits for a panic above an Undo": func(s *scene) {
			run := owing(s, func() error { panic("nil map") })
			s.stuckOn(run, "nil map")
			s.says(must(run.Explain(s.ctx, "")), "the flow is stuck", "nil map", "fix the flow's code", "dismiss", "force")
			s.says(run.Dismiss(s.ctx, "", nil, ""), "dismissing it would not help")
			const waits = "the cancellation is pending, because the flow is stuck after registering only 1 of the 2 undo functions that it has to run; " +
				"cancelling with force would end the flow and skip its 2 undo functions"
			if answer := cancel(s, run, ""); answer.GetWaiting() != waits || answer.GetStoppingFlows() != 1 {
				s.t.Errorf("the answer is %v", answer)
			}
			s.says(must(run.Explain(s.ctx, "")), waits, "dismiss the flow")
			s.says(must(run.Get(s.ctx)).Stuck.CancelWaits, waits)
			s.release.Add(1)
			s.endsWith(run, heddle.Cancelled, "refund release")
			s.problems()
		},
		"a cancel speaks only of the flows that it names": func(s *scene) {
			s.serve(func(f *heddle.Flow, _ int) (int, error) {
				if s.release.Load() == 1 {
					panic("nil map")
				}
				f.Undo(func() error { return nil })
				f.Sleep("rest", 24*time.Hour)
				return 0, nil
			})
			wf := heddle.NewWorkflow(s.name)
			wf.Batch("mails").Add(s.job.Job("mail", tomorrow))
			wf.Batch("orders").Add(s.flow.Job(0, heddle.JobOptions{Name: "ada"}))
			run := s.submit(wf)
			s.until("the flow to sleep", func() bool {
				return s.count(`SELECT count(*) FROM flows WHERE workflow_id = $1 AND undos = 1`, run.ID()) == 1
			})
			s.release.Add(1)
			if answer := cancel(s, run, "orders"); answer.GetStoppingFlows() != 1 {
				s.t.Errorf("the answer is %v", answer)
			}
			s.stuckOn(run, "nil map")
			s.says(cancel(s, run, "").GetWaiting(), `"ada": the cancellation is pending`)
			if answer, st := cancel(s, run, "mails"), must(run.Get(s.ctx)); answer.GetWaiting() != "" || answer.GetStoppingFlows() != 0 || st.StuckFlows != 1 {
				s.t.Errorf("the answer is %v, and the status %+v", answer, st)
			}
			s.ok(run.Dismiss(s.ctx, "orders/ada", nil, ""))
			s.ends(run, heddle.Cancelled)
			s.problems(`has the compensation status "undo skipped": 1`)
		},
		"the undoing has begun with another number of functions": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error {
				f.Undo(func() error { item.Receive(f); return s.effect(f, "refund") })
				if s.release.Load() == 1 {
					f.Undo(func() error { return s.effect(f, "added") })
				}
				return errors.New("out of stock")
			})
			s.deploy(run)
			s.stuckOn(run, "started compensation")
			if undo := s.flowView(run).GetCalls()[0]; undo.GetState() != heddlev1.State_STATE_RETRYABLE {
				s.t.Errorf("the undoing is %v", undo)
			}
			s.ok(run.Dismiss(s.ctx, "", nil, ""))
			s.endsWith(run, heddle.Failed, "refund")
		},
		"a flow that is not stuck has nothing to dismiss": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error { item.Receive(f); return nil })
			s.listens(run)
			s.says(run.Dismiss(s.ctx, "", nil, ""), "is not stuck", "cancel it")
			s.says(run.DismissMark(s.ctx, "", ""), "has no compensation status (mark")
			s.says(run.Dismiss(s.ctx, item.Name(), "x", ""), "is not a step or a job")
		},
	})
}
