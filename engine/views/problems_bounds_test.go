package views

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// problemScene fills a database with problems and with noise.
type problemScene struct {
	*opened
	t     *testing.T
	reign model.Reign
}

func newProblemScene(t *testing.T) *problemScene {
	s := openStore(t)
	return &problemScene{s, t, newReign(t, s)}
}

// fail submits work, and fails the last attempts of some of its jobs, in this order.
func (s *problemScene) fail(sub model.Submission, text string, nodes ...int32) uid.Workflow {
	s.t.Helper()
	submitOne(s.t, s, sub)
	for _, node := range nodes {
		s.report(sub.ID, node, model.EndFailed, text)
	}
	return sub.ID
}

func (s *problemScene) report(run uid.Workflow, node int32, how model.Ending, text string) {
	s.t.Helper()
	ready := readyOf(s.t, s, run)
	f := finish(ready[slices.IndexFunc(ready, func(r dispatch.Row) bool { return r.Job.Node == node })], how)
	f.Error = text
	mustFlush(s.t, s, s.reign, f)
}

func namedRun(name string, nodes []model.NewNode, edges ...dag.Edge) model.Submission {
	for _, e := range edges {
		nodes[e.Parent-1].Children++
		nodes[e.Child-1].Parents++
	}
	sub := graphOf(nodes, edges...)
	sub.Name = name
	return sub
}

// tolerantBatch returns the nodes of a batch, which is node 1, with its emails and other members.
func tolerantBatch(allowed int32, emails int, others ...model.NewNode) []model.NewNode {
	nodes := []model.NewNode{batch("emails")}
	nodes[0].Batch.Tolerance.Count = allowed
	for _, n := range append(slices.Repeat([]model.NewNode{job("send")}, emails), others...) {
		nodes = append(nodes, in(1, n))
	}
	return nodes
}

func holding(n model.NewNode) model.NewNode {
	n.Hold = true
	return n
}

func (s *problemScene) addHeldAndFailedRun() {
	s.fail(namedRun("payroll", []model.NewNode{holding(job("pay")), job("book")}, dag.Edge{Parent: 1, Child: 2, On: dag.Succeeded}), "rejected", 1)
	s.fail(namedRun("invoices", []model.NewNode{job("bill"), job("print")}, dag.Edge{Parent: 1, Child: 2, On: dag.Succeeded}), "no paper", 1)
}

// addBounces fails the first emails of a run, each with its own wording.
func (s *problemScene) addBounces(run uid.Workflow, bounces int32) {
	for n := range bounces {
		s.report(run, n+2, model.EndFailed, "no such user "+strings.Repeat("x", int(n)))
	}
}

func (s *problemScene) addBackoff(kind string, jobs int) {
	for range jobs {
		tried(s.t, s.opened, s.reign, submitOne(s.t, s, lone(kind)).Ready[0], model.EndFailed, "busy", time.Hour)
	}
	exec(s.t, s, `UPDATE attempts SET finished_at = least(finished_at, now() - interval '1 minute')`)
}

// addFutureJobs schedules jobs with their own keys.
func (s *problemScene) addFutureJobs(kind, keyPrefix string) {
	for n := range 8 {
		exec(s.t, s, `UPDATE jobs SET key = $2, run_at = now() + interval '3 days' WHERE workflow_id = $1`, submitOne(s.t, s, lone(kind)).Ready[0].Job.Workflow, fmt.Sprint(keyPrefix, n))
	}
}

// addNoise adds a finished and an unfinished campaign with tolerated failures, and future jobs.
func (s *problemScene) addNoise() {
	s.addBounces(s.fail(namedRun("spring", tolerantBatch(12, 12)), ""), 12)
	s.addBounces(s.fail(namedRun("summer", tolerantBatch(12, 13)), ""), 12)
	for _, kind := range []string{"remind", "charge", "call"} {
		s.addFutureJobs(kind, "a")
		s.addFutureJobs(kind, "z")
	}
}

func (s *problemScene) passDays(days int) {
	exec(s.t, s, `UPDATE finished_jobs SET finished_at = finished_at - $1 * interval '1 day'`, days)
	exec(s.t, s, `UPDATE workflows SET created_at = created_at - $1 * interval '1 day', finished_at = finished_at - $1 * interval '1 day'`, days)
}

// look searches for problems with some thresholds. No worker handles the kind "charge".
func (s *problemScene) look(limits thresholds.Problems) *model.Problems {
	s.t.Helper()
	v := *s.Views
	v.thresholds.Problems = limits
	found, err := v.Problems(s.t.Context(), model.ProblemSearch{Serves: func(_, kind string) (bool, bool) { return true, kind != "charge" }})
	if err != nil {
		s.t.Fatal(err)
	}
	return found
}

// limitsOf sets all limits of the search to one number, and leaves it enough time.
func limitsOf(n int) thresholds.Problems {
	return thresholds.Problems{
		MaxFailures: n, FailurePage: n, FailureSearchTime: time.Hour, MaxUnsuccessfulRuns: n, SmallRunNodes: int32(n), MaxTroubledFlows: n,
		MaxUnreadFailures: n, MaxCircleSearches: n, MaxClosings: n, StreamsProbed: n, MaxStreamsRead: n, MaxRunningSkipped: n,
	}
}

const unbounded = 1_000_000

// summaryOf describes the failed runs and the problems, without tolerated failures.
func summaryOf(found *model.Problems) string {
	var lines []string
	for _, r := range found.FailedRuns {
		lines = append(lines, fmt.Sprintf("run %s: %s, %d", r.GetLatest().GetName(), r.GetLatest().GetError(), r.GetFailedJobs().GetN()))
	}
	for _, p := range found.All {
		if p.GetFailures().GetTolerated() == 0 || p.GetOngoing() {
			lines = append(lines, fmt.Sprintf("%s: %s, %d, %v", p.GetTitle(), p.GetCause(), p.GetCount().GetN(), found.MayAlert(p)))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// Each scene has as many failures that need a repair as a reader with a limit of 3 can take.
var problemScenes = map[string]func(s *problemScene){
	"a held and a failed run": (*problemScene).addHeldAndFailedRun,
	"old runs and an old job": func(s *problemScene) {
		s.addHeldAndFailedRun()
		s.fail(lone("backup"), "disk full", 1)
		s.passDays(3)
	},
	"a hold among bounces": func(s *problemScene) {
		run := s.fail(namedRun("offers", tolerantBatch(20, 10, holding(job("pay")), job("book")), dag.Edge{Parent: 12, Child: 13, On: dag.Succeeded}), "rejected", 12)
		s.addBounces(run, 10)
		s.passDays(3)
	},
	"a failed refund and cleanup among bounces": func(s *problemScene) {
		cleanup := job("clean")
		cleanup.Cleanup = true
		run := s.fail(namedRun("orders", tolerantBatch(20, 10, job("ship"), job("refund"), cleanup), dag.Edge{Parent: 12, Child: 13, On: dag.Failed}), "down", 12, 13, 14)
		s.addBounces(run, 10)
	},
	"a missing worker, a throttled job and a job in backoff": func(s *problemScene) {
		s.addFutureJobs("remind", "first")
		throttled := tried(s.t, s.opened, s.reign, submitOne(s.t, s, lone("call")).Ready[0], model.EndThrottled, "busy", time.Hour)
		due := submitOne(s.t, s, lone("charge")).Ready[0]
		exec(s.t, s, `UPDATE jobs SET key = 'm' WHERE workflow_id IN ($1, $2)`, throttled.Job.Workflow, due.Job.Workflow)
		s.addBackoff("sync", 1)
	},
}

func TestNoiseHidesNoProblem(t *testing.T) {
	for name, fill := range problemScenes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newProblemScene(t)
			fill(s)
			want := summaryOf(s.look(limitsOf(unbounded)))
			if want == "" {
				t.Fatal("the scene has no problem")
			}
			s.addNoise()
			for _, limit := range []int{3, unbounded} {
				if found := s.look(limitsOf(limit)); summaryOf(found) != want || found.IsIncomplete() {
					t.Errorf("limit %d, incomplete: %v\n%s\nwant\n%s", limit, found.IsIncomplete(), summaryOf(found), want)
				}
			}
		})
	}
}

func TestABoundedSearchIsCompleteOrSaysThatItIsNot(t *testing.T) {
	s := newProblemScene(t)
	compare := func(after string) {
		whole := s.look(limitsOf(unbounded))
		if whole.IsIncomplete() {
			t.Fatalf("after %s, the unbounded search is incomplete", after)
		}
		hurried := limitsOf(unbounded)
		hurried.FailurePage, hurried.FailureSearchTime = 2, 0
		for _, limits := range []thresholds.Problems{limitsOf(1), limitsOf(2), limitsOf(3), hurried} {
			found := s.look(limits)
			if summaryOf(found) != summaryOf(whole) && !found.IsIncomplete() {
				t.Errorf("after %s, with %+v:\n%s\nwant\n%s", after, limits, summaryOf(found), summaryOf(whole))
			}
			for _, p := range whole.All {
				isFound := slices.ContainsFunc(found.All, func(other *heddlev1.Problem) bool {
					return other.GetType() == p.GetType() && other.GetSubject() == p.GetSubject() && other.GetOngoing()
				})
				if p.GetOngoing() && !isFound && !found.MayHide(p) {
					t.Errorf("after %s, with %+v, %q seems to have ended", after, limits, p.GetTitle())
				}
			}
		}
	}
	exec(t, s, `INSERT INTO closings SELECT 'smtp/' || n, now() + interval '1 hour', now() FROM generate_series(1, 3) n`)
	compare("closings")
	exec(t, s, `DELETE FROM closings`)
	for name, fill := range problemScenes {
		fill(s)
		compare(name)
	}
	s.addNoise()
	compare("noise")
	s.addBackoff("fetch", 5)
	compare("backoff")
}

// The search is incomplete, but it has read all jobs in backoff of the other kinds, and all runs.
func TestOneLargeOutageHidesNoOtherProblem(t *testing.T) {
	s := newProblemScene(t)
	s.addHeldAndFailedRun()
	s.addBackoff("sync", 1)
	want := strings.Split(summaryOf(s.look(limitsOf(unbounded))), "\n")
	s.addBackoff("fetch", 8)
	for range 8 {
		s.fail(lone("import"), "disk full", 1)
	}
	found := s.look(limitsOf(3))
	for _, line := range want {
		if !strings.Contains(summaryOf(found), line) {
			t.Errorf("%q is not among\n%s", line, summaryOf(found))
		}
	}
	ended := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_FAILURES, Subject: "repaired", Last: tables.ProtoTime(found.At)}
	if !found.IsIncomplete() || found.MayHide(ended) {
		t.Errorf("incomplete: %v; an ended problem may be hidden: %v", found.IsIncomplete(), found.MayHide(ended))
	}
}

func TestFailuresAreToleratedUntilTheirBatchCannotSucceed(t *testing.T) {
	s := newProblemScene(t)
	run := s.fail(namedRun("summer", tolerantBatch(2, 5)), "busy", 2, 3)
	check := func(want string, tolerated int64) {
		t.Helper()
		if got := summaryOf(s.look(limitsOf(unbounded))); got != want {
			t.Errorf("the problems are %q, want %q", got, want)
		}
		causes, err := s.BatchFailures(t.Context(), run, &heddlev1.BatchServiceFailuresRequest{})
		if err != nil || causes.GetGroups()[0].GetTolerated() != tolerated {
			t.Errorf("the causes are %v, %v; want %d tolerated failures", causes, err, tolerated)
		}
	}
	check("", 2)
	tried(t, s.opened, s.reign, readyOf(t, s, run)[2], model.EndFailed, "busy", time.Hour)
	exec(t, s, `UPDATE attempts SET finished_at = now() - interval '1 minute'`)
	check("send fails: busy, 1, true", 2)
	s.report(run, 4, model.EndFailed, "busy")
	check("send fails: busy, 4, true", 0)
}

// addNestedBounces submits a tolerant batch with one batch for each recipient, and fails the email in all but the last.
// If withHandlers is set, each email has a failure branch, which succeeds except for the first recipient.
func (s *problemScene) addNestedBounces(bounces int32, withHandlers bool) uid.Workflow {
	nodes := tolerantBatch(bounces, 0)
	var edges []dag.Edge
	var emails []int32
	for n := range bounces + 1 {
		nodes = append(nodes, in(1, batch(fmt.Sprint("recipient", n))))
		recipient := dag.ID(len(nodes))
		nodes, emails = append(nodes, in(recipient, job("send"))), append(emails, int32(recipient+1))
		if withHandlers {
			nodes, edges = append(nodes, in(recipient, job("record"))), append(edges, dag.Edge{Parent: recipient + 1, Child: recipient + 2, On: dag.Failed})
		}
	}
	run := s.fail(namedRun("autumn", nodes, edges...), "")
	for i, email := range emails[:bounces] {
		s.report(run, email, model.EndFailed, "no such user")
		if withHandlers && i == 0 {
			s.report(run, email+1, model.EndFailed, "down")
		} else if withHandlers {
			s.report(run, email+1, model.EndSucceeded, "")
		}
	}
	return run
}

func TestTheSearchSkipsToleratedFailuresInNestedBatches(t *testing.T) {
	for withHandlers, want := range map[bool]string{false: "", true: "record fails: down, 1, true"} {
		s := newProblemScene(t)
		s.addNestedBounces(12, withHandlers)
		found := s.look(limitsOf(3))
		if got := summaryOf(found); got != want || found.IsIncomplete() {
			t.Errorf("the problems are %q, want %q; incomplete: %v", got, want, found.IsIncomplete())
		}
		if read := found.All[len(found.All)-1].GetCount(); read.GetN() != 3 || !read.GetMore() {
			t.Errorf("the search has read %v tolerated failures, want only the first page", read)
		}
	}
}

// toleratedOnCards returns the tolerated and the failed jobs of the cards with failures, by label.
func (s *problemScene) toleratedOnCards(run uid.Workflow) string {
	s.t.Helper()
	graph, err := s.Graph(s.t.Context(), run, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	tolerated, failed := map[string]int64{}, map[string]int64{}
	for _, card := range graph.GetCards() {
		label := card.GetKind()
		if card.GetNode() == 1 {
			label = card.GetLabel()
		}
		if n := card.GetCurrent().GetJobs().GetFailed(); n > 0 && (!card.GetIsBatch() || card.GetNode() == 1) {
			tolerated[label] += card.GetCurrent().GetTolerated()
			failed[label] += n
		}
	}
	return fmt.Sprint(tolerated, " of ", failed)
}

func TestCardsCountTheFailuresThatTheRecommendedRepairOmits(t *testing.T) {
	s := newProblemScene(t)
	check := func(what string, run uid.Workflow, want string) {
		t.Helper()
		if got := s.toleratedOnCards(run); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	run := s.fail(namedRun("summer", tolerantBatch(2, 5)), "busy", 2, 3)
	check("within the tolerance", run, "map[emails:2 send:2] of map[emails:2 send:2]")
	s.report(run, 4, model.EndFailed, "busy")
	check("beyond the tolerance", run, "map[emails:0 send:0] of map[emails:3 send:3]")

	run = s.fail(namedRun("orders", tolerantBatch(5, 1, job("refund")), dag.Edge{Parent: 2, Child: 3, On: dag.Failed}), "down", 2, 3)
	check("a failure branch in a batch that has succeeded", run, "map[emails:1 refund:0 send:1] of map[emails:2 refund:1 send:1]")

	s.thresholds.MaxFailures = 2
	check("nested batches", s.addNestedBounces(5, true), "map[emails:5 record:0 send:5] of map[emails:6 record:1 send:5]")
}

func TestSnoozedJobsAndResolvedFailuresHideNoProblem(t *testing.T) {
	s := newProblemScene(t)
	s.addHeldAndFailedRun()
	s.addBackoff("poll", 1)
	tried(t, s.opened, s.reign, submitOne(t, s, lone("poll")).Ready[0], model.EndThrottled, "busy", time.Hour)
	want := summaryOf(s.look(limitsOf(unbounded)))
	for n := range 8 {
		snoozed := tried(t, s.opened, s.reign, submitOne(t, s, lone("poll")).Ready[0], model.EndSnoozed, "not ready", time.Minute)
		exec(t, s, `UPDATE jobs SET key = $2 WHERE workflow_id = $1`, snoozed.Job.Workflow, fmt.Sprint("customer", n))
		resolved := s.fail(lone("import"), "disk full", 1)
		exec(t, s, `INSERT INTO audit (workflow_id, node, action, at) VALUES ($1, 1, 'give up', now() + interval '1 minute')`, resolved)
	}
	if found := s.look(limitsOf(3)); summaryOf(found) != want || found.IsIncomplete() {
		t.Errorf("incomplete: %v\n%s\nwant\n%s", found.IsIncomplete(), summaryOf(found), want)
	}
}

func TestOtherAuditEntriesHideNoRepairedRun(t *testing.T) {
	s := newProblemScene(t)
	run := s.fail(namedRun("summer", tolerantBatch(2, 5)), "")
	exec(t, s, `INSERT INTO audit (workflow_id, action, at) SELECT $1, 'retry', now() - interval '1 hour' FROM generate_series(1, 5)`, run)
	for _, action := range []string{"cancel", "retry", "cancel", "retry"} {
		exec(t, s, `INSERT INTO audit (workflow_id, action) VALUES ($1, $2)`, s.fail(lone("import"), ""), action)
	}
	s.thresholds.RepairEntries, s.thresholds.RepairedRuns = 2, 2
	if runs, hasMore, err := s.recentlyRepairedRuns(t.Context()); err != nil || hasMore || !slices.Equal(runs, []uid.Workflow{run}) {
		t.Errorf("the repaired runs are %v, %v, %v; want only %v", runs, hasMore, err, run)
	}
}

func TestToleratedFailuresDoNotHideAFailedCleanupFromTheRunsCauses(t *testing.T) {
	s := newProblemScene(t)
	cleanup := job("tidy")
	cleanup.Cleanup = true
	const bounces = 8
	run := s.fail(namedRun("summer", tolerantBatch(bounces+1, bounces+1, cleanup)), "")
	s.addBounces(run, bounces/2)
	s.report(run, bounces+3, model.EndFailed, "disk full")
	for node := int32(bounces/2 + 2); node < bounces+2; node++ { // the cleanup is neither among the first failures nor among the last
		s.report(run, node, model.EndFailed, "no such user")
	}
	v := *s.Views
	v.thresholds.Problems = limitsOf(3)
	causes, err := v.BatchFailures(t.Context(), run, &heddlev1.BatchServiceFailuresRequest{})
	if err != nil || causes.GetGroups()[0].GetKind() != "tidy" || causes.GetGroups()[0].GetJobs().GetN() != 1 || causes.GetMore() {
		t.Errorf("the causes are %v, %v; want the cleanup job first", causes, err)
	}
}

// Each recipient has two stages, and an alert follows the whole batch. The alert does not make the stages suspects.
func TestTheSearchSkipsToleratedFailuresOfLaterStages(t *testing.T) {
	s := newProblemScene(t)
	const bounces = 12
	nodes := tolerantBatch(bounces, 0)
	var edges []dag.Edge
	for n := range bounces {
		nodes = append(nodes, in(1, batch(fmt.Sprint("recipient", n))))
		recipient := dag.ID(len(nodes))
		nodes = append(nodes, in(recipient, job("render")), in(recipient, job("send")))
		edges = append(edges, dag.Edge{Parent: recipient + 1, Child: recipient + 2, On: dag.Succeeded})
	}
	nodes = append(nodes, job("alert"))
	run := s.fail(namedRun("winter", nodes, append(edges, dag.Edge{Parent: 1, Child: dag.ID(len(nodes)), On: dag.Failed})...), "")
	for _, edge := range edges {
		s.report(run, int32(edge.Parent), model.EndSucceeded, "")
		s.report(run, int32(edge.Child), model.EndFailed, "no such user")
	}
	exec(t, s, `UPDATE batches SET hi = hi + 1 WHERE workflow_id = $1 AND node = 1`, run) // an addition stretches the range over the alert
	found := s.look(limitsOf(3))
	if read := found.All[0].GetCount(); len(found.All) != 1 || read.GetN() != 3 || found.IsIncomplete() {
		t.Errorf("the search has found %v, want only the first page of tolerated failures; incomplete: %v", found.All, found.IsIncomplete())
	}
}

func TestToleratedFailuresDoNotHideAFailedFlowFromTheRunsCauses(t *testing.T) {
	s := newProblemScene(t)
	const bounces = 8
	run := s.fail(namedRun("summer", append(tolerantBatch(bounces, bounces), job("close"), job("archive"))), "")
	s.addBounces(run, bounces)
	const flow, call = bounces + 2, bounces + 3
	s.report(run, call, model.EndFailed, "disk full")
	s.report(run, flow, model.EndFailed, "disk full")
	exec(t, s, `UPDATE finished_jobs SET flags = flags | $3 WHERE workflow_id = $1 AND node = $2`, run, flow, tables.FlagFlow|tables.FlagBegun)
	exec(t, s, `UPDATE finished_jobs SET flags = flags | $4, batch = $3 WHERE workflow_id = $1 AND node = $2`, run, call, flow, tables.FlagCall)
	exec(t, s, `INSERT INTO calls (workflow_id, node, place, child, body) VALUES ($1, $2, 1, $3, '')`, run, flow, call)
	v := *s.Views
	v.thresholds.Problems = limitsOf(3)
	causes, err := v.BatchFailures(t.Context(), run, &heddlev1.BatchServiceFailuresRequest{})
	if err != nil || causes.GetGroups()[0].GetKind() != "close" || causes.GetMore() {
		t.Errorf("the causes are %v, %v; want the flow first", causes, err)
	}
}
