package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/cluster/upgrade/workload"
)

// feature checks the work that one function of package workload has recorded.
type feature struct {
	// since is the version in the name of that function's file.
	since string
	// open runs before any worker has started. The function that it returns runs afterwards.
	open func(u *upgraded) (finish func())
}

var features = []feature{
	{"0.1.0", openJobs},
	{"0.1.0", openWorkflows},
	{"0.1.0", openRepairs},
	{"0.2.0", openSchedules},
	{"0.2.0", openUniqueKeys},
	{"0.2.0", openLimits},
	{"0.2.0", openSteps},
	{"0.2.0", openWaits},
	{"0.2.0", openLogs},
	{"0.4.0", openKeyFromArgs},
	{"0.4.0", openFlows},
	{"0.5.0", openKeyFromValues},
	{"0.5.0", openKindDefaults},
	{"0.5.0", openWaitsForRuns},
	{"0.5.0", openLocks},
	{"0.5.0", openSealedPayloads},
	{"0.7.0", openProducers},
	{"0.7.0", openBatchOptionsAndSkip},
	{"0.7.0", openRerun},
	{"0.11.0", openRetention},
	{"0.11.0", openTenantKeysAndRow},
	{"0.11.0", openMovedWorkflow},
	{"0.11.0", openChangedCode},
	{"0.11.0", openItemRepairs},
	{"0.11.0", openBulkRetry},
	{"0.11.0", openPeriods},
}

// labels returns the labels of the calls with these names in a run.
func labels(run string, names ...string) []string {
	var labels []string
	for _, name := range names {
		labels = append(labels, run+"/"+name)
	}
	return labels
}

// results returns the results of the calls with these names in a run.
func results(run string, names ...string) []string {
	var results []string
	for _, label := range labels(run, names...) {
		results = append(results, workload.ResultOf(label))
	}
	return results
}

func newJob(label string, options ...heddle.JobOptions) heddle.Job {
	return workload.Work.Job(workload.Task{Label: label}, options...)
}

// awaitJobs waits for jobs or flows that were submitted on their own, and that should succeed with one call after the upgrade.
func (u *upgraded) awaitJobs(labels ...string) {
	u.t.Helper()
	u.expectCalls(labels...)
	for _, label := range labels {
		u.awaitResult(u.run(label), "", workload.ResultOf(label))
	}
}

func openJobs(u *upgraded) func() {
	u.awaitResult(u.run("finished job"), "", workload.ResultOf("finished job"))
	u.awaitError(u.run("failed job"), "", workload.ErrorOf("failed job"))
	u.awaitOutcome(u.run("cancelled job"), heddle.Cancelled)
	return func() {
		u.retry(u.run("failed job"))
		u.awaitJobs("failed job", "ready job", "delayed job", "job in backoff", "running job")
		checkEqual(u.t, "the attempt of the job that was in backoff", u.job(u.run("job in backoff")).Attempt, 2)

		// Only the Raft log knows that these two jobs have started.
		checkEqual(u.t, "the attempt of the job that was running", u.job(u.run("running job")).Attempt, 2)
		u.awaitError(u.run("running last attempt"), "", "lost")

		future := u.run("future job")
		checkEqual(u.t, "the start time of the future job", u.job(future).RunAt.UTC(), workload.FarFuture)
		u.check(future.Cancel(u.ctx))
	}
}

func openWorkflows(u *upgraded) func() {
	finished := u.run("finished workflow")
	u.awaitOutcome(finished, heddle.Succeeded)
	u.awaitResult(finished, "total", results("finished workflow", "a", "b")...)
	u.awaitError(finished, "parts/tolerated", workload.ErrorOf("finished workflow/tolerated"))
	checkEqual(u.t, "the finished workflow's jobs", u.status(finished).Jobs, heddle.Counts{Total: 4, Succeeded: 3, Failed: 1})
	return func() {
		running := u.run("running workflow")
		u.expectCalls(labels("running workflow", "running", "ready", "continuation", "add now", "added", "total")...)
		u.awaitOutcome(running, heddle.Succeeded)
		u.awaitResult(running, "total", results("running workflow", "finished", "running", "ready")...)
		checkEqual(u.t, "the running workflow's jobs", u.status(running).Jobs, heddle.Counts{Total: 10, Succeeded: 8, Failed: 1, Skipped: 1})
		for job, err := range u.client.Jobs(u.ctx, heddle.JobFilter{WorkflowID: running.ID()}) {
			u.check(err)
			if u.isAtLeast("0.11.0") && job.CreatedAt.IsZero() {
				u.t.Errorf("the job %s has no creation time", job.Args)
			}
		}

		open := u.run("open batch")
		u.check(open.Append(u.ctx, "parts", func(g *heddle.Group) { g.Add(newJob("open batch/second", heddle.JobOptions{Name: "second"})) }))
		u.check(open.Seal(u.ctx, "parts"))
		u.expectCalls(labels("open batch", "second", "total")...)
		u.awaitResult(open, "total", results("open batch", "first", "second")...)

		paused := u.run("paused workflow")
		u.awaitReason(paused, "job", "workflow paused")
		u.check(paused.Resume(u.ctx))
		u.expectCalls("paused workflow/job")
		u.awaitOutcome(paused, heddle.Succeeded)
	}
}

func openRepairs(u *upgraded) func() {
	failed, repaired, underRepair := u.run("failed deployment"), u.run("repaired deployment"), u.run("deployment under repair")
	u.awaitError(failed, "deploy", workload.ErrorOf("failed deployment/deploy"))
	u.awaitResult(repaired, "deploy", workload.ResultOf("repaired deployment/deploy"))
	return func() {
		u.awaitReason(underRepair, "deploy", "queue paused")
		u.check(u.client.ResumeQueue(u.ctx, workload.RepairQueue))
		u.expectCalls(labels("deployment under repair", "deploy", "report")...)
		u.awaitOutcome(underRepair, heddle.Succeeded)
		if u.isAtLeast("0.8.0") {
			u.awaitOutcome(underRepair, heddle.Skipped, "rollback")
		} else { // the earlier releases made all retried jobs ready at once
			u.expectCalls("deployment under repair/rollback")
		}

		// A repair after the upgrade follows today's rules, whichever release has stored the run.
		u.retry(failed)
		u.expectCalls(labels("failed deployment", "deploy", "report")...)
		u.awaitOutcome(failed, heddle.Succeeded)
		u.awaitOutcome(failed, heddle.Skipped, "rollback")

		_, err := repaired.Rerun(u.ctx, "deploy")
		u.check(err)
		u.expectNewWork(labels("repaired deployment", "deploy", "report")...)
		u.awaitOutcome(repaired, heddle.Succeeded)
		u.awaitOutcome(repaired, heddle.Skipped, "rollback")
	}
}

func openSchedules(u *upgraded) func() {
	u.awaitResult(u.run("paused schedule"), "job", workload.ResultOf("paused schedule/job"))
	var schedules []string
	for schedule, err := range u.client.Schedules(u.ctx) {
		u.check(err)
		schedules = append(schedules, fmt.Sprintf("%s, %s, zone %q, paused: %t", schedule.Name, schedule.Cron, schedule.Zone, schedule.Paused))
	}
	want := []string{`active schedule, @every 1m0s, zone "", paused: false`, `paused schedule, 30 2 1 1 *, zone "Europe/Berlin", paused: true`}
	if u.isAtLeast("0.11.0") {
		want = append(want, `resumed schedule, @every 1m0s, zone "", paused: false`, `slow schedule, @every 2s, zone "", paused: false`)
	}
	checkSameLines(u.t, "the schedules", schedules, want)
	return func() {
		// The first occurrence was running, and the others were missed.
		occurrences := labels("active schedule", "occurrence 0", "occurrence 1", "occurrence 2")
		u.expectCalls(occurrences...)
		await.Until(u.t, "the last occurrence has started", func() bool { return u.app.CountCalls(occurrences[2]) > 0 })
		u.checkOrder(occurrences...)

		run, err := u.client.TriggerSchedule(u.ctx, "paused schedule")
		u.check(err)
		u.expectNewWork("paused schedule/job")
		u.awaitResult(run, "job", workload.ResultOf("paused schedule/job"))
	}
}

func openUniqueKeys(u *upgraded) func() {
	for _, key := range []string{"reserved key", "held key"} {
		u.checkKeyHolder(u.client, newJob("duplicate", heddle.JobOptions{Unique: key}), key)
	}
	found, err := u.client.Find(u.ctx, "free key")
	u.check(err)
	checkEqual(u.t, "the last run with the free key", found.ID(), u.runID("free key"))
	return func() {
		u.awaitJobs("held key", "contended key/holder", "contended key/successor")
		u.checkOrder("contended key/holder", "contended key/successor")
		for _, key := range []string{"free key", "held key"} {
			u.expectCalls(key + "/next")
			u.awaitResult(u.submit(newJob(key+"/next", heddle.JobOptions{Unique: key})), "", workload.ResultOf(key+"/next"))
		}
	}
}

func openLimits(u *upgraded) func() {
	limits, err := u.client.Limits(u.ctx)
	u.check(err)
	if want := []heddle.Limit{workload.PrinterLimit}; !slices.Equal(limits, want) {
		u.t.Errorf("the limits are %+v, want %+v", limits, want)
	}
	return func() {
		u.awaitJobs("limit/running", "limit/waiting")

		u.expectCalls("limit/first", "limit/second")
		first := u.submit(workload.Work.Job(workload.Task{Label: "limit/first", After: workload.Hangs}, workload.UsesPrinter))
		await.Until(u.t, "a job uses the printer", func() bool { return u.app.CountCalls("limit/first") > 0 })
		second := u.submit(newJob("limit/second", workload.UsesPrinter))
		u.awaitReason(second, "", "limit")
		u.check(first.Cancel(u.ctx))
		u.awaitOutcome(second, heddle.Succeeded)
	}
}

func openSteps(u *upgraded) func() {
	return func() {
		u.expectCalls(labels("steps", "running", "next")...)
		u.awaitResult(u.run("steps"), "", results("steps", "stored", "running", "next")...)
	}
}

func openWaits(u *upgraded) func() {
	run := u.run("waits")
	u.awaitResult(run, "received", "first")
	return func() {
		u.check(workload.Noted.Send(u.ctx, run, "awaited", "second"))
		u.check(run.Approve(u.ctx, "approval", heddle.Decision{By: "ada"}))
		u.expectCalls("waits/total")
		u.awaitResult(run, "total", "first", "second", "third")
	}
}

func openLogs(u *upgraded) func() {
	var lines []string
	for line, err := range u.run("log").Logs(u.ctx, "") {
		u.check(err)
		lines = append(lines, line.Text)
	}
	checkSameLines(u.t, "the job's log", lines, []string{"a recorded line"})
	return func() {}
}

func openKeyFromArgs(u *upgraded) func() {
	u.checkKeyHolder(u.client, workload.KeyFromArgs, "key from arguments")
	return func() { u.awaitJobs("key from arguments") }
}

// awaitOrder waits for a flow of the kind Fulfil to succeed.
func (u *upgraded) awaitOrder(run *heddle.Run, label string) {
	u.t.Helper()
	u.awaitResult(run, "", slices.Concat(results(label, "charge", "pack"), []string{"a", "b", "c"}, results(label, "ship"))...)
}

// finishOrder sends a waiting flow of the kind Fulfil its remaining messages, and duplicates of the recorded ones.
func (u *upgraded) finishOrder(run *heddle.Run, label string) {
	u.t.Helper()
	var state string
	u.check(run.Published(u.ctx, "", &state))
	checkEqual(u.t, "the published state", state, "read a")
	for _, note := range []string{"a", "b", "c"} {
		u.check(workload.Noted.Post(u.ctx, run, note, heddle.PostOptions{ID: note}))
	}
	u.check(workload.Released.Post(u.ctx, run, heddle.None{}))
	u.expectCalls(label + "/ship")
	u.awaitOrder(run, label)
}

func openFlows(u *upgraded) func() {
	u.awaitOrder(u.run("finished flow"), "finished flow")
	continued, err := u.client.Find(u.ctx, "continued flow")
	u.check(err)
	return func() {
		for label, calls := range map[string][]string{
			"flow in a step": {"charge", "pack", "print", "ship"}, "flow in a batch": {"print", "ship"}, "flow with a child": {"ship"},
		} {
			u.expectCalls(labels(label, calls...)...)
			u.awaitOrder(u.run(label), label)
		}
		u.finishOrder(u.run("waiting flow"), "waiting flow")

		u.expectCalls("continued flow/second", "sleeping flow/after")
		u.awaitResult(continued, "", workload.ResultOf("continued flow/second"))
		u.awaitResult(u.run("sleeping flow"), "", workload.ResultOf("sleeping flow/after"))

		undoing := u.run("undoing flow")
		u.expectCalls("undoing flow/refund")
		u.awaitError(undoing, "", workload.ErrorOf("undoing flow"))
		mark := heddle.MarkUndone
		if !u.isAtLeast("0.5.0") { // the compensation has started on a worker that did not count its undo functions
			mark = heddle.MarkUnsure
		}
		checkEqual(u.t, "the failed flow's compensation status", u.status(undoing).Mark, mark)

		cancelled := u.run("flow to cancel")
		u.check(cancelled.Cancel(u.ctx))
		u.expectCalls(labels("flow to cancel", "unpack", "refund")...)
		u.awaitOutcome(cancelled, heddle.Cancelled)
		checkEqual(u.t, "the cancelled flow's compensation status", u.status(cancelled).Mark, heddle.MarkUndone)
	}
}

func openKeyFromValues(u *upgraded) func() {
	u.checkKeyHolder(u.client, workload.KeyFromValues, "key from values")
	return func() { u.awaitJobs("key from values") }
}

func openKindDefaults(u *upgraded) func() {
	after := u.submit(workload.Defaulted.Job(workload.Task{Label: "defaults/after"}))
	for _, run := range []*heddle.Run{u.run("defaults/before"), after} {
		job := u.job(run)
		checkEqual(u.t, "the default queue", job.Queue, workload.LaterQueue)
		checkEqual(u.t, "the default priority", job.Priority, 1)
	}
	return func() {
		u.awaitJobs("defaults/before")
		u.expectCalls("defaults/after")
		u.awaitOutcome(after, heddle.Succeeded)
	}
}

func openWaitsForRuns(u *upgraded) func() {
	return func() {
		u.expectCalls("waits for runs/total", "delegating flow/detached")
		u.awaitResult(u.run("waits for runs"), "total",
			workload.ResultOf("finished job"), workload.ResultOf("ready job"), workload.ResultOf("held key"))
		u.awaitResult(u.run("delegating flow"), "", "true", "a", workload.ResultOf("delegating flow/detached"))
	}
}

func openLocks(u *upgraded) func() {
	return func() {
		u.awaitJobs("lock/holder", "lock/next")
		u.checkOrder("lock/holder", "lock/next")
	}
}

func openSealedPayloads(u *upgraded) func() {
	sealedRun := func(label string) *heddle.Run { return u.sealedClient.Run(u.runID(label)) }
	u.awaitResult(sealedRun("sealed job"), "", workload.ResultOf("sealed job"))
	if result, err := workload.Work.ResultOf(u.ctx, u.run("sealed job"), ""); err == nil || !strings.Contains(err.Error(), "is encrypted") {
		u.t.Errorf("a client without the codec has read %q, %v; want an error about encryption", result, err)
	}
	u.checkKeyHolder(u.sealedClient, workload.SealedKey, "sealed key")
	return func() {
		startWorker(u.t, u.app.NewWorker(u.sealedClient, workload.SealedQueue))
		u.expectCalls("sealed key", "sealed steps/running")
		u.awaitResult(sealedRun("sealed key"), "", workload.ResultOf("sealed key"))
		u.awaitResult(sealedRun("sealed steps"), "", results("sealed steps", "stored", "running")...)
		u.finishOrder(sealedRun("sealed flow"), "sealed flow")
	}
}

func openProducers(u *upgraded) func() {
	return func() {
		run := u.run("producers")
		u.expectCalls(labels("producers", "page 2", "b")...)
		u.awaitOutcome(run, heddle.Succeeded)
		var got []string
		for member, err := range workload.Work.AllResultsOf(u.ctx, run, "parts") {
			u.check(err)
			got = append(got, member.Value)
		}
		checkSameLines(u.t, "the results of the produced jobs", got, results("producers", "a", "b"))
	}
}

func openBatchOptionsAndSkip(u *upgraded) func() {
	concurrency, failedFast, failsFast := u.run("concurrency"), u.run("failed fast"), u.run("fails fast")
	u.awaitOutcome(u.run("skipped job"), heddle.Skipped)
	u.awaitReason(concurrency, "parts/waiting", "concurrency")
	u.awaitReason(failedFast, "parts/stopped", "failed fast")
	return func() {
		u.expectCalls(labels("concurrency", "running", "waiting")...)
		u.awaitOutcome(concurrency, heddle.Succeeded)

		u.retry(failedFast)
		u.expectCalls(labels("failed fast", "failed", "stopped")...)
		u.awaitOutcome(failedFast, heddle.Succeeded)

		u.expectCalls("fails fast/running")
		u.awaitOutcome(failsFast, heddle.Failed)
		u.awaitOutcome(failsFast, heddle.Cancelled, "parts/waiting")
	}
}

func openRerun(u *upgraded) func() {
	return func() {
		u.expectCalls("rerun/load") // it keeps the key that the rerun has given it
		u.expectNewWork("rerun/total")
		u.awaitResult(u.run("rerun"), "total", workload.ResultOf("rerun/load"))
	}
}

// record.sh has stored the settings, and restoreDatabase changes only the period for runs.
func openRetention(u *upgraded) func() {
	audit := heddlev1connect.NewAuditServiceClient(http.DefaultClient, u.url)
	response, err := audit.List(u.ctx, connect.NewRequest(&heddlev1.AuditServiceListRequest{Action: "change retention"}))
	u.check(err)
	var changes []string
	for _, deed := range response.Msg.GetDeeds() {
		changes = append(changes, deed.GetNote())
	}
	const kept = "rules failed@billing=forever,succeeded@mail-*=2d, audit log forever"
	checkSameLines(u.t, "the changes of the retention", changes, []string{"runs forever, " + kept + " (was: runs 400d, " + kept + ")"})
	return func() {}
}

func openTenantKeysAndRow(u *upgraded) func() {
	u.checkKeyHolder(u.client, workload.TenantKeyFromArgs, "tenant key from arguments")
	u.checkKeyHolder(u.client, workload.TenantKeyFromValues, "tenant key from values")
	checkSameLines(u.t, "the row's tags", u.job(u.run("row")).Tags, []string{workload.RowAlias()})
	return func() { u.awaitJobs("tenant key from arguments", "tenant key from values", "row") }
}

func openMovedWorkflow(u *upgraded) func() {
	run := u.run("moved workflow")
	u.check(run.Append(u.ctx, "", func(g *heddle.Group) { g.Add(newJob("moved workflow/added", heddle.JobOptions{Name: "added"})) }))
	u.check(run.Seal(u.ctx, ""))
	var jobs []string
	for job, err := range u.client.Jobs(u.ctx, heddle.JobFilter{Tenant: workload.Tenant, WorkflowID: run.ID()}) {
		u.check(err)
		jobs = append(jobs, fmt.Sprintf("%s, queue %s, priority %d", job.Name, job.Queue, job.Priority))
	}
	checkSameLines(u.t, "the tenant's jobs", jobs, []string{"moved, queue later, priority 1", "added, queue default, priority 1"})
	return func() {
		u.expectCalls(labels("moved workflow", "moved", "added")...)
		u.awaitOutcome(run, heddle.Succeeded)
	}
}

func openChangedCode(u *upgraded) func() {
	return func() {
		unchanged := u.run("unchanged flow")
		u.check(workload.Released.Post(u.ctx, unchanged, heddle.None{}))
		u.expectCalls("unchanged flow/second")
		u.awaitResult(unchanged, "", results("unchanged flow", "first", "second")...)

		// The other work would run if it had lost the marks of strict calls and typed values.
		u.awaitReason(u.run("old arguments"), "", "declined")
		u.check(u.run("old arguments").Cancel(u.ctx))
		for label, isDeclined := range map[string]bool{
			"flow with a new step": false, "flow with an old read message": true, "flow with an old unread message": true,
		} {
			run := u.run(label)
			u.check(workload.Released.Post(u.ctx, run, heddle.None{}))
			var stuck *heddle.Stuck
			await.Until(u.t, "the "+label+" is stuck", func() bool {
				stuck = u.status(run).Stuck
				return stuck != nil
			})
			checkEqual(u.t, "whether the "+label+" is declined", stuck.Declined, isDeclined)
			u.check(run.ForceCancel(u.ctx))
		}
	}
}

func openItemRepairs(u *upgraded) func() {
	skipped, repeated := u.run("skipped item"), u.run("repeated item")
	u.awaitOutcome(skipped, heddle.Skipped, "items/render")
	return func() {
		u.expectCalls(labels("skipped item", "other", "total")...)
		u.awaitOutcome(skipped, heddle.Succeeded)

		u.expectCalls("repeated item/render")
		u.expectNewWork("repeated item/send")
		u.awaitOutcome(repeated, heddle.Succeeded)
		var paths []string
		for _, node := range u.status(repeated).OutOfDate {
			paths = append(paths, node.Path)
		}
		checkSameLines(u.t, "the jobs that are out of date", paths, []string{"total"})
	}
}

func openBulkRetry(u *upgraded) func() {
	return func() {
		status, err := u.client.Operation(u.runID("bulk retry")).Wait(u.ctx)
		u.check(err)
		if len(status.Refused) != 1 || status.Refused[0].ID != u.runID("refunded order") {
			u.t.Errorf("the refused runs are %+v, want the refunded order", status.Refused)
		}
		for _, label := range []string{"tried order", "untried order"} {
			u.expectCalls(label + "/dispatch")
			u.awaitOutcome(u.run(label), heddle.Succeeded)
		}
	}
}

func openPeriods(u *upgraded) func() {
	var skipped time.Time
	for schedule, err := range u.client.Schedules(u.ctx) {
		u.check(err)
		for _, fire := range schedule.Fires {
			if schedule.Name == "slow schedule" && fire.Fate == heddle.FateSkipped {
				skipped = fire.At
			}
		}
	}
	if _, err := u.client.Backfill(u.ctx, "slow schedule", skipped, skipped.Add(time.Second), 0); !errors.Is(err, heddle.ErrRefused) {
		u.t.Errorf("the backfill of a covered occurrence has returned %v, want ErrRefused", err)
	}
	return func() {
		periods := []string{"slow schedule/1 to 3", "slow schedule/3 to 4", "resumed schedule/0 to 2"}
		u.expectCalls(periods...)
		for _, label := range periods {
			await.Until(u.t, label+" has started", func() bool { return u.app.CountCalls(label) > 0 })
		}
	}
}
