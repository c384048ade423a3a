package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestAnIncompletePlanNeverSkipsTheQuestion(t *testing.T) {
	t.Parallel()
	named := []snapshot{{node: node{firstRun, 1}}}
	for name, pl := range map[string]*changePlan{
		"a large command":      {named: named, enginePlans: []*heddlev1.Plan{{More: true}}},
		"a large operation":    {usesOperations: true, counted: &heddlev1.OperationServiceCountResponse{More: true}},
		"a slow operation":     {usesOperations: true, counted: &heddlev1.OperationServiceCountResponse{Incomplete: true}},
		"rows beyond a search": {named: named, enginePlans: []*heddlev1.Plan{{}}, isUnchecked: true},
	} {
		for _, action := range []heddlev1.Action{heddlev1.Action_ACTION_RETRY, heddlev1.Action_ACTION_RETRY_FROM, heddlev1.Action_ACTION_DISMISS} {
			for _, canAsk := range []bool{true, false} {
				c := change{p: &program{in: strings.NewReader("n\n"), stderr: io.Discard, canAsk: canAsk}, action: action, verb: "change"}
				if err := c.warnOfSideEffects(context.Background(), pl); (err != nil) != canAsk {
					t.Errorf("%s, %v, on a terminal: %t: the error is %v", name, action, canAsk, err)
				}
			}
		}
	}
}

const (
	firstRun  = "01a2819e-d8ec-7000-8000-000000000001"
	secondRun = "01a2819e-d8ec-7000-8000-000000000002"
)

// startSlowEngine starts an engine that returns fixed responses by method, and "not found" for other methods. The first
// page of each paginated list is empty, but has a token, as when a search has used up its time budget.
func startSlowEngine(t *testing.T, responses map[string]string) *dial.Engine {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		method := strings.TrimPrefix(r.URL.Path, "/heddle.v1.")
		isPaginated := slices.Contains([]string{"JobService/List", "WorkflowService/List", "ScheduleService/List"}, method)
		respond := func(text string) {
			response := []byte(text)
			if r.Header.Get("Content-Type") == "application/proto" { // a search for jobs
				page := &heddlev1.JobServiceListResponse{}
				if err := protojson.Unmarshal(response, page); err != nil {
					t.Error(err)
				}
				response, _ = proto.Marshal(page)
				w.Header().Set("Content-Type", "application/proto")
			}
			w.Write(response)
		}
		switch {
		case isPaginated && !strings.Contains(string(body), "second page"):
			respond(`{"nextPageToken": "second page"}`)
		case isPaginated || responses[method] != "":
			respond(cmp.Or(responses[method], "{}"))
		default:
			w.WriteHeader(http.StatusNotFound)
			io.WriteString(w, `{"code": "not_found"}`)
		}
	}))
	t.Cleanup(server.Close)
	e, err := dial.Target{Addrs: []string{server.URL}}.Open()
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// programPrintingTo returns a program that prints everything to w.
func programPrintingTo(w io.Writer) *program {
	return &program{out: output.Screen{Writer: w}, stderr: w, env: func(string) string { return "" }, now: now, format: output.Table}
}

// jobList returns a response that lists one job of firstRun with these fields.
func jobList(fields string) string {
	return `{"jobs": [{"id": "` + firstRun + `/2", "workflowId": "` + firstRun + `", "node": 2, ` + fields + `}]}`
}

func planOfAllJobs() *changePlan {
	return &changePlan{usesOperations: true, selections: []*heddlev1.Selection{{Filter: &heddlev1.JobFilter{}}}}
}

func TestAnEmptyPageIsNotTakenForAnEmptyList(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	const workflows = `{"workflows": [{"id": "` + secondRun + `"}]}`
	lookUp := func(p *program, e *dial.Engine) any {
		n, err := p.lookUp(ctx, e, "payroll")
		return fmt.Sprint(n, err)
	}
	show := func(p *program, e *dial.Engine) any {
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		return p.showWorkflow(cmd, e, firstRun)
	}
	for name, c := range map[string]struct {
		responses map[string]string
		search    func(*program, *dial.Engine) any
		want      string // in the output or the result
	}{
		"a workflow by name": {map[string]string{"WorkflowService/List": workflows}, lookUp, secondRun},
		"a job by tag":       {map[string]string{"JobService/List": jobList(`"kind": "pay"`)}, lookUp, firstRun + "/2"},
		"other runs of a unique key": {
			map[string]string{"WorkflowService/List": workflows},
			func(_ *program, e *dial.Engine) any {
				return fmt.Sprint(keyHadOtherRuns(ctx, e, &heddlev1.Workflow{Id: firstRun, Unique: "order-7"}))
			},
			"true",
		},
		"failed jobs": {
			map[string]string{"WorkflowService/Get": `{"workflow": {"name": "payroll", "jobs": {"failed": 1}}}`, "JobService/List": jobList(`"error": "no funds"`)},
			show, "no funds",
		},
		"stuck flows": {
			map[string]string{"WorkflowService/Get": `{"workflow": {"name": "orders", "stuckFlows": 1}}`, "JobService/List": jobList(`"kind": "checkout"`)},
			show, "checkout",
		},
		"cancelled flows": {
			map[string]string{"JobService/List": jobList(`"kind": "` + flow.Prefix + `order", "cancelRequested": true`)},
			func(p *program, e *dial.Engine) any {
				p.sayIfFlowsAreStopping(ctx, e, planOfAllJobs())
				return nil
			},
			"some cancelled flows still have to run",
		},
		"open approvals": {
			map[string]string{"JobService/List": jobList(`"name": "review"`), "JobService/Explain": `{"reasons": [{"code": "approval"}]}`},
			func(p *program, e *dial.Engine) any {
				f := follower{p: p, e: e, line: p.progressLine(), saidNotices: map[string]bool{}}
				f.sayOpenQuestions(ctx)
				f.sayOpenQuestions(ctx)
				return nil
			},
			"to approve:",
		},
		"caught emails": {
			map[string]string{"JobService/List": jobList(`"kind": "smtp"`), "SessionService/List": `{"sessions": [{"worker": "` + catchingWorkerPrefix + `PAGE"}]}`},
			func(p *program, e *dial.Engine) any {
				sayIfCaught(ctx, e, firstRun, p.progressLine())
				return nil
			},
			"catches these emails",
		},
		"schedules that read files": {
			map[string]string{
				"ScheduleService/List": `{"schedules": [{"schedule": {"name": "nightly"}}]}`,
				"ScheduleService/Get":  `{"schedule": {"schedule": {"work": {"graph": {"nodes": [{"job": {"kind": "` + placeholder.RunKind + `"}}]}}}}}`,
			},
			func(_ *program, e *dial.Engine) any { return unservedScheduleWarnings(ctx, e) },
			"the schedule nightly runs a workflow file",
		},
		"runs that read files": {
			map[string]string{"JobService/List": jobList(`"name": "reminder.yaml"`), "SessionService/List": "{}"},
			func(p *program, e *dial.Engine) any { return p.unservedReaderWarnings(ctx, e, "") },
			"still needs to read reminder.yaml",
		},
		"a run that sends the same file": {
			map[string]string{
				"JobService/List": jobList(`"name": "reminder.yaml"`),
				"JobService/Get":  `{"job": {"workflowId": "` + firstRun + `", "args": "eyJmaWxlIjoicmVtaW5kZXIueWFtbCJ9"}}`,
			},
			func(p *program, e *dial.Engine) any {
				r := fileRun{program: p, e: e, file: &workfile.File{Path: "reminder.yaml"}}
				return r.warnOfWaitingRun(ctx)
			},
			"emailed twice; to make that run send now, instead of starting another: heddle trigger " + firstRun + "\ntrue",
		},
	} {
		var said strings.Builder
		result := c.search(programPrintingTo(&said), startSlowEngine(t, c.responses))
		if got := said.String() + fmt.Sprint(result); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in:\n%s", name, c.want, got)
		}
	}
}

// This test is not parallel, because it shrinks the limits.
func TestASearchThatGivesUpSaysSo(t *testing.T) {
	ctx := t.Context()
	defer func(jobs, runs int) { maxJobsSearched, maxRunsCompared = jobs, runs }(maxJobsSearched, maxRunsCompared)
	const row = `"node": 2, "options": {"headers": {"` + leftout.RowHeader + `": "{}"}}`
	const twoRows = `{"jobs": [{"id": "1", "workflowId": "` + firstRun + `", ` + row + `}, {"id": "2", "workflowId": "` + secondRun + `", ` + row + `}]}`
	const twoJobs = `{"jobs": [{"id": "1"}, {"id": "2"}], "nextPageToken": "second page"}` // the list never ends
	reviewFiles := func(r *retryChange, pl *changePlan) error { return r.reviewFiles(ctx, pl) }
	for name, c := range map[string]struct {
		maxJobs int
		jobs    string
		search  func(*retryChange, *changePlan) error
		want    string // if empty, nothing may be said
		asks    bool   // on a terminal
	}{
		"jobs of a retry":   {1, twoRows, reviewFiles, "only the first 1 jobs were checked", true},
		"jobs without rows": {1, twoJobs, reviewFiles, "", false},
		"runs of a retry":   {2, twoRows, reviewFiles, "the rows of 2 runs were not compared", true},
		"cancelled jobs without rows": {1, twoJobs, func(r *retryChange, pl *changePlan) error {
			r.downstream = true
			pl.named = []snapshot{{node: node{firstRun, 1}}}
			return r.reviewCancelledRows(ctx, pl)
		}, "", false},
		"cancelled flows": {1, twoJobs, func(r *retryChange, pl *changePlan) error {
			r.p.sayIfFlowsAreStopping(ctx, r.e, pl)
			return nil
		}, "only the first 1 unfinished jobs were checked", false},
		"a moved series": {1, twoJobs, func(r *retryChange, _ *changePlan) error {
			run := &workfile.Run{Ahead: &workfile.File{Series: &workfile.Series{}}}
			return r.p.warnOfMovedSeries(ctx, r.e, &workfile.File{Entries: []*workfile.Entry{{Run: run}}})
		}, "only the first 1 waiting jobs were checked", false},
	} {
		maxJobsSearched, maxRunsCompared = c.maxJobs, 1
		for _, canAsk := range []bool{true, false} {
			var said strings.Builder
			p := programPrintingTo(&said)
			p.in, p.canAsk = strings.NewReader("n\n"), canAsk
			e := startSlowEngine(t, map[string]string{"JobService/List": c.jobs})
			r := &retryChange{change: change{p: p, e: e, action: heddlev1.Action_ACTION_RETRY, verb: "retry"}}
			pl := planOfAllJobs()
			pl.counted = &heddlev1.OperationServiceCountResponse{Jobs: 2}
			if err := c.search(r, pl); err != nil || !strings.Contains(said.String(), c.want) || (c.want == "" && said.Len() > 0) {
				t.Errorf("%s: the error is %v; want %q in:\n%s", name, err, c.want, &said)
			}
			if refusal := r.warnOfSideEffects(ctx, pl); (refusal != nil) != (c.asks && canAsk) {
				t.Errorf("%s, on a terminal: %t: the confirmation returned %v", name, canAsk, refusal)
			}
		}
	}
}
