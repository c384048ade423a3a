package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// line is a command with its exit code and a pattern for what it prints.
type line struct {
	args string
	code int
	says string
}

func TestRepairsOfFlows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for name, c := range map[string]struct {
		story string
		lines []line
		work  string
	}{
		"again from a step": {"succeeded", []line{
			{"retry RUN/pay --downstream --dry-run", 0, `(?s)would retry 1 job.*2 calls that had succeeded would be executed again: "pay", "label"`},
			{"retry RUN/label", 1, `add --from`},
			{"retry RUN/label --downstream", 0, `runs again from there`},
			{"retry RUN --from label", 0, `runs again from label`},
			{"retry RUN --from lable", 1, `has no call "lable"`},
			{"retry RUN --from label --fresh", 2, `cannot be combined with --fresh`},
		}, "label:3 pay:1"},
		"again while it waits": {"waiting", []line{
			{"retry RUN/pay --downstream", 1, `--from CALL.*RetryFlowsFrom`},
			{"retry workflow:RUN kind:flow:sell --from pay -y", 0, `(?s)retried 1 flow.*executed again: "pay".*would never undo it`},
			{"cancel RUN", 0, ``}, // it has registered its undo function anew
		}, "pay:2 refund:1"},
		"the rows of where flows stand": {"failing", []line{
			{"show RUN", 0, `advice +run now: heddle trigger \S+/3`},
			{"trigger workflow:RUN at:label for:failing -y", 0, `triggered 1 job`},
			{"show RUN/label", 0, `attempts +2 of 3`},
			{"retry workflow:RUN at:label --from pay -y", 0, `retried 1 flow`},
			{"post workflow:RUN at:label packed -y", 0, `(?s)posted packed to 1 flow.*would stay unread`},
			{"post workflow:RUN at:label", 2, `needs a signal`},
			{"post workflow:RUN at:label packed --wait 1s", 2, `need a single flow`},
		}, "pay:2"},
		"again inside a graph": {"graph with a flow", []line{
			{"retry RUN/order --from pay", 0, `runs again`},
			{"show RUN/label", 0, `state +waiting for other jobs`},
			{"post workflow:RUN kind:flow:sell packed -y", 0, `posted packed to 1 flow`},
		}, "label:1 pay:2"},
		"again from a failing child": {"failing", []line{
			{"retry RUN --from label", 0, `runs again`},
			{"list workflow:RUN kind:work", 0, `(?s)retryable.*cancelled.*succeeded`},
		}, "pay:1"},
		"not again above a flow that has begun": {"around failing", []line{
			{"retry RUN --from pay", 1, `flow.s call "pay" cannot be stopped immediately`},
			{"trigger RUN", 0, `waiting to retry run immediately`},
			{"show RUN/pay/label", 0, `attempts +2 of 3`},
		}, "pay:1"},
		"a sleep is not cut short": {"sleeping", []line{
			{"trigger RUN --dry-run", 0, `would only wake`},
			{"trigger RUN", 0, `sleeps are not shortened`},
		}, "pay:1"},
		"the advice for a saga works": {"undone", []line{
			{"retry RUN", 1, `would have the same outcome; .* fresh`},
			{"show RUN/label", 0, `state +failed, handled`},
			{"retry RUN/label", 1, `can only start over; retry the flow with the fresh`},
			{"dismiss RUN/label", 1, `retry the flow with the fresh option`},
			{"retry workflow:RUN -y", 1, `(?s)would have the same outcome.*nothing was retried`},
			{"retry RUN --fresh", 0, `executed again: "pay"\.`},
		}, "pay:2 refund:2"},
		"the advice for a call in a call works": {"around handled", []line{
			{"retry RUN/pay/label", 1, `flow "pay" is a call of flow 1, .* retry the call with the downstream option`},
			{"retry RUN/2 --downstream", 0, `retried`},
		}, "pay:2"},
		"a failed undo": {"half undone", []line{
			{"show RUN", 0, `\nundo +undo +failed `},
			{"retry RUN --dry-run", 0, `would resume compensation`},
		}, "pay:1"},
		"force on a flow": {"waiting", []line{
			{"cancel RUN --dry-run", 0, `1 flow would end only after running the undo functions`},
			{"cancel RUN --force --note fraud", 0, `Force skips the undo functions of 1 flow`},
			{"cancel RUN", 1, `already finished`},
			{"show RUN", 0, `cancelled by +anonymous: fraud \(with force`},
			{"audit", 0, `force cancel[^\n]*fraud`},
		}, "pay:1"},
		"force on a graph": {"graph with a flow", []line{
			{"cancel RUN --force", 0, `Force skips the undo functions of 1 flow`},
			{"show RUN", 0, `cancelled by +anonymous \(with force`},
			{"show RUN/order", 0, `cancelled by +anonymous \(with force`},
		}, "pay:1"},
		"force on many": {"waiting", []line{
			{"cancel workflow:RUN --force -y --note recall", 0, `Force skips the undo functions of 1 flow`},
			{"show RUN", 0, `recall \(with force`},
			{"operation list", 0, `force-cancel`},
		}, "pay:1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sc := s.stage(t, c.story)
			for _, l := range c.lines {
				if got := sc.heddle(l.args); got.code != l.code || !regexp.MustCompile(l.says).MatchString(got.out+got.err) {
					t.Errorf("%s: exit code %d, want %d and %s in:\n%s%s", l.args, got.code, l.code, l.says, got.out, got.err)
				}
				sc.rest()
			}
			if work := fmt.Sprint(s.ledger(sc.key)); work != "map["+c.work+"]" {
				t.Errorf("the work is %s, want %s", work, c.work)
			}
		})
	}
	t.Run("a terminal asks before work is repeated", func(t *testing.T) {
		sc := s.stage(t, "succeeded")
		got := callAtTerminal(t, []string{"HEDDLE_ENGINE=" + s.url}, "n\n", "retry", sc.id+"/pay", "--downstream")
		sc.rest()
		if !strings.Contains(got.err, "Retry 1 job? [y/N]") || s.ledger(sc.key)["pay"] != 1 {
			t.Errorf("%+v, and the work is %v", got, s.ledger(sc.key))
		}
	})
	t.Run("a repeated page of an operation posts nothing twice", func(t *testing.T) {
		sc, id := s.stage(t, "sleeping"), uuid.Must(uuid.NewV7()).String()
		sc.check(packed.Post(t.Context(), s.client.Run(sc.id), heddle.None{}, heddle.PostOptions{ID: id})) // as the last leader did
		_, err := s.e.Operations.Start(t.Context(), connect.NewRequest(&heddlev1.OperationServiceStartRequest{
			Id: id, Action: heddlev1.Action_ACTION_POST, Signal: "packed", Selection: &heddlev1.Selection{Filter: sc.filter()},
		}))
		sc.changes(1)(s.client.Operation(id), err)
		res, err := s.e.Flows.Get(t.Context(), connect.NewRequest(&heddlev1.FlowServiceGetRequest{Id: sc.id + "/1"}))
		sc.check(err)
		if len(res.Msg.GetMessages()) != 1 {
			t.Errorf("the messages are %v", res.Msg.GetMessages())
		}
	})
	t.Run("the delete of a chain", func(t *testing.T) {
		sc := s.stage(t, "again succeeded")
		req := &heddlev1.DeleteRequest{WorkflowId: sc.id, WholeFlow: true}
		planned, err := s.e.Operations.Plan(t.Context(), connect.NewRequest(&heddlev1.OperationServicePlanRequest{
			Commands: []*heddlev1.PlannedCommand{{Command: &heddlev1.PlannedCommand_Delete{Delete: req}}},
		}))
		sc.check(err)
		res, err := s.e.WorkflowServiceClient.Delete(t.Context(), connect.NewRequest(req))
		sc.check(err)
		if p := planned.Msg.GetPlans()[0]; p.GetJobs() != 3 || !strings.Contains(fmt.Sprint(p.GetNotes()), "all 2 runs") || res.Msg.GetRuns() != 2 {
			t.Errorf("the plan is %v, and the answer %v", p, res.Msg)
		}
	})
	t.Run("bad requests", func(t *testing.T) {
		for says, req := range map[string]*heddlev1.OperationServiceStartRequest{
			"from_call":                     {Action: heddlev1.Action_ACTION_RETRY_FROM},
			"use ACTION_RETRY_FROM":         {Action: heddlev1.Action_ACTION_RETRY, FromCall: "pay"},
			"signal":                        {Action: heddlev1.Action_ACTION_POST},
			"value_json":                    {Action: heddlev1.Action_ACTION_POST, Signal: "packed", ValueJson: "{"},
			"use ACTION_POST, or omit them": {Action: heddlev1.Action_ACTION_CANCEL, Signal: "packed"},
		} {
			req.Id, req.Selection = uuid.Must(uuid.NewV7()).String(), &heddlev1.Selection{Filter: &heddlev1.JobFilter{Kind: new("none")}}
			if _, err := s.e.Operations.Start(t.Context(), connect.NewRequest(req)); connect.CodeOf(err) != connect.CodeInvalidArgument || !strings.Contains(err.Error(), says) {
				t.Errorf("%v: %v, want %q", req, err, says)
			}
		}
		for _, commands := range [][]*heddlev1.PlannedCommand{nil, {{}}} {
			if _, err := s.e.Operations.Plan(t.Context(), connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: commands})); connect.CodeOf(err) != connect.CodeInvalidArgument {
				t.Errorf("the plan of %v: %v", commands, err)
			}
		}
	})
	t.Run("the SDK", func(t *testing.T) {
		waiting, failing := s.stage(t, "waiting"), s.stage(t, "failing")
		waiting.changes(1)(packed.PostToAll(t.Context(), s.client, heddle.JobFilter{WorkflowID: waiting.id}, heddle.None{}))
		waiting.changes(1)(s.client.RetryFlowsFrom(t.Context(), heddle.JobFilter{WorkflowID: waiting.id, States: []heddle.State{heddle.StateSucceeded}}, "pay"))
		s.mend(failing.key)
		failing.changes(1)(s.client.RunJobsNow(t.Context(), heddle.JobFilter{WorkflowID: failing.id, Kind: "flow:sell"}))
		if s.ledger(waiting.key)["pay"] != 2 || s.ledger(failing.key)["label"] != 1 {
			t.Errorf("the work is %v and %v", s.ledger(waiting.key), s.ledger(failing.key))
		}
	})
}

// changes returns a function that waits for an operation, checks how many jobs it has changed, and lets the run come to rest.
func (s *scene) changes(want int64) func(*heddle.Operation, error) {
	return func(op *heddle.Operation, err error) {
		s.t.Helper()
		s.check(err)
		status, err := op.Wait(s.t.Context())
		s.check(err)
		if status.Changed != want {
			s.t.Errorf("the operation is %+v, want %d changed", status, want)
		}
		s.rest()
	}
}

// A failure is a problem once, at its cause, unless a flow has handled it. A retry of that cause mends all flows above it.
func TestEachFailureIsOneProblemAtMost(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	problems := func() (all []string) {
		res, err := s.e.Stats.Failures(t.Context(), connect.NewRequest(&heddlev1.StatsServiceFailuresRequest{}))
		if err != nil {
			t.Fatal(err)
		}
		for _, g := range res.Msg.GetGroups() {
			all = append(all, fmt.Sprint(g.GetKind(), " ", g.GetJobs().GetN()))
		}
		return all
	}
	for _, c := range []struct {
		story    string
		problems []string
		handled  int
	}{
		{"handled", nil, 1}, {"handled map", nil, 2}, {"around handled", nil, 1},
		{"failed", []string{"work 1"}, 0}, {"around around failed", []string{"work 1"}, 0}, {"around failed map", []string{"work 1", "work 1"}, 0},
		{"half undone", []string{"work 1"}, 1}, {"around undone", []string{"flow:sell 1"}, 1},
	} {
		sc, handled := s.stage(t, c.story), 0
		for _, j := range sc.rest() {
			if j.GetHandled() {
				handled++
			}
		}
		if got := problems(); !slices.Equal(got, c.problems) || handled != c.handled {
			t.Errorf("%s: the problems are %q, and %d calls are handled; want %q and %d", c.story, got, handled, c.problems, c.handled)
		}
		s.mend(sc.key)
		switch c.story {
		case "half undone": // once it is refunded, the flow itself is what has failed
			sc.changes(1)(s.client.RetryJobs(t.Context(), heddle.JobFilter{Kind: "work", Error: "refund is broken"}))
			sc.heddle("dismiss RUN")
		case "around undone":
			sc.heddle("retry RUN --fresh")
		default:
			sc.heddle("retry kind:work -y")
		}
		sc.rest()
		if len(problems()) > 0 {
			t.Fatalf("%s: after the remedy, the problems are %q", c.story, problems())
		}
	}
}

// The plan of a cancel reads a bounded part of a large run, and says so. That of a retry uses the counters of the batch.
func TestPlanOfALargeRun(t *testing.T) {
	t.Parallel()
	s, size := newShop(t), rounds.Of(12_000, 100_000)
	w := heddle.NewWorkflow("large")
	for range size {
		w.Add(s.work.Job(task{}, heddle.JobOptions{Queue: "nobody"}))
	}
	run, err := s.client.Submit(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	sc := &scene{shop: s, t: t, id: run.ID()}
	plan := func(command *heddlev1.PlannedCommand) *heddlev1.Plan {
		res, err := s.e.Operations.Plan(t.Context(), connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{command}}))
		sc.check(err)
		return res.Msg.GetPlans()[0]
	}
	p := plan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Cancel{Cancel: &heddlev1.CancelRequest{WorkflowId: sc.id}}})
	if !p.GetMore() || p.GetJobs() > 10_001 || p.GetRefused() != "" {
		t.Errorf("the plan of the cancel is %v", p)
	}
	sc.check(run.Cancel(t.Context()))
	_, err = run.Wait(t.Context())
	sc.check(err)
	p = plan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: &heddlev1.RetryRequest{WorkflowId: sc.id}}})
	if p.GetMore() || p.GetJobs() != int64(size) || p.GetRefused() != "" {
		t.Errorf("the plan of the retry is %v", p)
	}
}
