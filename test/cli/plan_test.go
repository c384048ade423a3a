package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protojson"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// dryRun is what a plan, a count or --dry-run has announced.
type dryRun struct {
	jobs, repeats int64
	notes         string
}

// trial is a change with its dry run. real returns how many jobs its answer counts, or uncounted.
type trial struct {
	dry  func(*scene) dryRun
	real func(*scene) (int64, error)
	// onlyWakes is true if a round of a flow is change enough.
	onlyWakes bool
	// onlyRecords is true if an entry in the audit is change enough.
	onlyRecords bool
}

const uncounted = -1

// TestEachDryRunAgreesWithItsRealRun takes its lists from the API and from the commands, so a new one fails it until it has a case.
func TestEachDryRunAgreesWithItsRealRun(t *testing.T) {
	t.Parallel()
	s, trials := newShop(t), map[string]trial{}
	commands := (&heddlev1.PlannedCommand{}).ProtoReflect().Descriptor().Fields()
	for i := range commands.Len() {
		name := string(commands.Get(i).Name())
		if len(plannedCommands[name]) == 0 {
			t.Errorf("the planned command %s has no case", name)
		}
		for _, fields := range plannedCommands[name] {
			trials["plan "+name+" "+fields] = planTrial(fmt.Sprintf(`{%q: {%s}}`, name, fields))
		}
	}
	for number, name := range heddlev1.Action_name {
		if number != 0 && len(countedActions[name]) == 0 {
			t.Errorf("the action %s has no case", name)
		}
		for _, fields := range countedActions[name] {
			trials["count "+name+fields] = countTrial(fmt.Sprintf(`{"action": %q%s}`, name, fields))
		}
	}
	for _, cmd := range allCommands(t) {
		lines, known := dryRunLines[cmd.path]
		if cmd.hasFlag("dry-run") && !known {
			t.Errorf("%s --dry-run has no case", cmd.path)
		}
		for _, line := range lines {
			trials[cmd.path+" "+line] = commandTrial(strings.TrimPrefix(cmd.path, "heddle ") + " " + line)
		}
	}
	for i, name := range slices.Sorted(maps.Keys(trials)) {
		for k, story := range scenes {
			if (i+k)%rounds.OfThree(13, 3, 1) != 0 {
				continue
			}
			t.Run(name+" on "+story, func(t *testing.T) {
				t.Parallel()
				c := trials[name]
				c.onlyWakes = strings.Contains(strings.ToLower(name), "run_now") || strings.Contains(name, "trigger")
				c.onlyRecords = strings.Contains(strings.ToLower(name), "give_up")
				s.stage(t, story).hold(c)
			})
		}
	}
}

// The cases, in which RUN stands for the id of the run.
var (
	plannedCommands = map[string][]string{
		"cancel": {`"workflowId": "RUN"`, `"workflowId": "RUN", "force": true`},
		"retry": {
			`"workflowId": "RUN"`, `"workflowId": "RUN", "fresh": true`, `"workflowId": "RUN", "path": "label"`,
			`"workflowId": "RUN", "path": "pay", "downstream": true`, `"workflowId": "RUN", "fromCall": "pay"`, `"workflowId": "RUN", "fromCall": "label"`,
		},
		"rerun":        {`"workflowId": "RUN"`, `"workflowId": "RUN", "path": "label"`, `"workflowId": "RUN", "node": 1, "only": true`},
		"dismiss":      {`"workflowId": "RUN", "node": 1`, `"workflowId": "RUN", "node": 1, "skip": true`, `"workflowId": "RUN", "path": "label"`},
		"dismiss_mark": {`"workflowId": "RUN"`},
		"delete":       {`"workflowId": "RUN"`},
		"give_up":      {`"workflowId": "RUN"`, `"workflowId": "RUN", "path": "label"`},
		"run_now":      {`"id": "RUN/1"`},
		"retry_with":   {`"id": "RUN/1", "argsJson": "{\"Key\": \"other\", \"Story\": \"lone\"}"`},
	}
	countedActions = map[string][]string{
		"ACTION_RETRY": {``, `, "downstream": true`}, "ACTION_CANCEL": {``, `, "force": true`}, "ACTION_DISMISS": {``, `, "skip": true`}, "ACTION_DELETE": {``},
		"ACTION_RUN_NOW": {``}, "ACTION_DISMISS_MARK": {``}, "ACTION_GIVE_UP": {``}, "ACTION_POST": {`, "signal": "packed"`},
		"ACTION_RERUN":      {``, `, "only": true`, `, "unstarted": true`},
		"ACTION_MOVE":       {`, "move": {"priority": 1}`},
		"ACTION_RETRY_FROM": {`, "fromCall": "pay"`, `, "fromCall": "label"`},
	}
	dryRunLines = map[string][]string{
		"heddle retry":        {"RUN", "RUN/pay --downstream", "RUN --from pay", "workflow:RUN", "workflow:RUN --from pay"},
		"heddle rerun":        {"RUN", "RUN/1 --only", "workflow:RUN", "workflow:RUN --unstarted"},
		"heddle cancel":       {"RUN", "RUN --force", "workflow:RUN"},
		"heddle dismiss":      {"RUN", "workflow:RUN", "RUN/1 --skip", "workflow:RUN --skip"},
		"heddle dismiss-mark": {"RUN"},
		"heddle trigger":      {"RUN", "workflow:RUN kind:flow:sell"},
		"heddle queue move":   {"RUN --priority 1", "workflow:RUN --priority 2"},
		"heddle delete":       {"RUN"},
		"heddle post":         {"workflow:RUN packed"},
		// These scenes have no mails. The tests in leave_out_test.go compare its dry run with the real one.
		"heddle leave-out": nil,
		// These change no job that exists.
		"heddle run": nil, "heddle schedule apply": nil, "heddle schedule backfill": nil,
	}
)

// hold checks that a dry run changes nothing, and that the real run does what it has announced.
func (s *scene) hold(c trial) {
	before, workBefore, callsBefore := s.rest(), s.ledger(s.key), s.calls()
	roundsBefore := s.roundsOf(s.key)
	dry := c.dry(s)
	if after := s.rest(); looks(after) != looks(before) {
		s.t.Fatalf("the dry run has changed\n%sto\n%s", looks(before), looks(after))
	}
	s.mend(s.key)
	jobs, err := c.real(s)
	after, work := s.rest(), s.ledger(s.key)
	var repeats int64
	for name, times := range workBefore {
		repeats += int64(work[name] - times)
	}
	changed := looks(after) != looks(before) || !maps.Equal(work, workBefore) || s.calls() != callsBefore
	changed = changed || c.onlyWakes && s.roundsOf(s.key) > roundsBefore || c.onlyRecords && err == nil && jobs != 0
	switch futile := strings.Contains(dry.notes, "would have the same outcome"); {
	case futile && dry.jobs == 0:
		if !maps.Equal(work, workBefore) || after[1].GetState() != before[1].GetState() {
			s.t.Errorf("the retry was to be of no use, but the work is %v and the flow %v", work, after[1].GetState())
		}
	case dry.jobs == 0 && changed, dry.jobs > 0 && err != nil:
		s.t.Errorf("announced %+v; the real run says %v, and has changed\n%sto\n%s", dry, err, looks(before), looks(after))
	case dry.jobs > 0 && !changed && !strings.Contains(dry.notes, "would stay unread"):
		s.t.Errorf("announced %+v, but nothing has changed", dry)
	case jobs != uncounted && jobs != dry.jobs, repeats != dry.repeats:
		s.t.Errorf("announced %+v; the real run has changed %d jobs (%v) and repeated %d", dry, jobs, err, repeats)
	}
	skipped := 0
	for node, j := range after {
		if j.GetMark() == heddlev1.Mark_MARK_UNDO_SKIPPED && before[node].GetMark() != j.GetMark() {
			skipped++
		}
	}
	forces, forgets := strings.Contains(dry.notes, "Force skips the undo functions"), strings.Contains(dry.notes, "would never undo it")
	if forces && skipped == 0 || skipped > 0 && !forces && !forgets {
		s.t.Errorf("announced %+v; %d flows have skipped their undo functions", dry, skipped)
	}
}

func planTrial(text string) trial {
	command := func(s *scene) *heddlev1.PlannedCommand {
		c := &heddlev1.PlannedCommand{}
		s.check(protojson.Unmarshal([]byte(strings.ReplaceAll(text, "RUN", s.id)), c))
		return c
	}
	return trial{
		dry: func(s *scene) dryRun {
			res, err := s.e.Operations.Plan(s.t.Context(), connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{command(s)}}))
			s.check(err)
			p := res.Msg.GetPlans()[0]
			if (p.GetRefused() == "") != (p.GetJobs() > 0) {
				s.t.Errorf("the plan is %v", p)
			}
			return dryRun{p.GetJobs(), p.GetRepeats(), fmt.Sprint(p.GetRefused(), p.GetNotes())}
		},
		real: func(s *scene) (int64, error) { return s.send(command(s)) },
	}
}

// send carries a command out.
func (s *scene) send(c *heddlev1.PlannedCommand) (jobs int64, err error) {
	ctx, before := s.t.Context(), s.rest()
	switch {
	case c.GetCancel() != nil:
		_, err = s.e.WorkflowServiceClient.Cancel(ctx, connect.NewRequest(c.GetCancel()))
		for node, j := range s.rest() {
			if was := before[node]; was != nil && was.GetState() < heddlev1.State_STATE_SUCCEEDED && (j.GetCancelRequested() || j.GetState() == heddlev1.State_STATE_CANCELLED) {
				jobs++
			}
		}
		return jobs, err
	case c.GetRetry() != nil:
		res, err := s.e.WorkflowServiceClient.Retry(ctx, connect.NewRequest(c.GetRetry()))
		if err != nil {
			return 0, err
		}
		return int64(res.Msg.GetJobs()), nil
	case c.GetRerun() != nil:
		res, err := s.e.WorkflowServiceClient.Rerun(ctx, connect.NewRequest(c.GetRerun()))
		if err != nil {
			return 0, err
		}
		return int64(res.Msg.GetJobs()), nil
	case c.GetDelete() != nil:
		_, err = s.e.WorkflowServiceClient.Delete(ctx, connect.NewRequest(c.GetDelete()))
		return int64(len(before) - len(s.rest())), err
	case c.GetDismiss() != nil:
		_, err = s.e.WorkflowServiceClient.Dismiss(ctx, connect.NewRequest(c.GetDismiss()))
	case c.GetDismissMark() != nil:
		_, err = s.e.WorkflowServiceClient.DismissMark(ctx, connect.NewRequest(c.GetDismissMark()))
	case c.GetGiveUp() != nil:
		_, err = s.e.WorkflowServiceClient.GiveUp(ctx, connect.NewRequest(c.GetGiveUp()))
	case c.GetRunNow() != nil:
		_, err = s.e.Jobs.RunNow(ctx, connect.NewRequest(c.GetRunNow()))
	default:
		_, err = s.e.Jobs.RetryWith(ctx, connect.NewRequest(c.GetRetryWith()))
	}
	return uncounted, err
}

func countTrial(text string) trial {
	return trial{
		dry: func(s *scene) dryRun {
			req := &heddlev1.OperationServiceCountRequest{}
			s.check(protojson.Unmarshal([]byte(text), req))
			req.Selection = &heddlev1.Selection{Filter: s.filter()}
			res, err := s.e.Operations.Count(s.t.Context(), connect.NewRequest(req))
			s.check(err)
			return dryRun{res.Msg.GetJobs(), res.Msg.GetRepeats(), fmt.Sprint(res.Msg.GetNotes())}
		},
		real: func(s *scene) (int64, error) {
			req := &heddlev1.OperationServiceStartRequest{}
			s.check(protojson.Unmarshal([]byte(text), req))
			req.Id, req.Selection = uuid.Must(uuid.NewV7()).String(), &heddlev1.Selection{Filter: s.filter()}
			_, err := s.e.Operations.Start(s.t.Context(), connect.NewRequest(req))
			s.check(err)
			status, err := s.client.Operation(req.GetId()).Wait(s.t.Context())
			s.check(err)
			return status.Changed, nil
		},
	}
}

func commandTrial(line string) trial {
	return trial{
		dry: func(s *scene) dryRun {
			got, n := s.heddle(line+" --dry-run -o json"), &heddlev1.OperationServiceCountResponse{}
			if got.code != exitDone { // such as for a path that the run does not have
				return dryRun{notes: got.err}
			}
			s.check(protojson.Unmarshal([]byte(got.out), n))
			return dryRun{n.GetJobs(), n.GetRepeats(), got.err}
		},
		real: func(s *scene) (changed int64, err error) {
			got, done := s.heddle(line+" -y -o json"), &heddlev1.OperationServiceListResponse{}
			if got.code != exitDone {
				err = fmt.Errorf("exit code %d: %s", got.code, got.err)
			}
			if protojson.Unmarshal([]byte(got.out), done) != nil || len(done.GetOperations()) == 0 {
				return uncounted, err
			}
			return done.GetOperations()[0].GetChanged(), err
		},
	}
}

func (s *scene) heddle(line string) said {
	return call(s.t, []string{"HEDDLE_ENGINE=" + s.url}, strings.Fields(strings.ReplaceAll(line, "RUN", s.id))...)
}

func (s *scene) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
