package workload

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/payload/keyfile"
	heddle "github.com/heddle-io/heddle/sdk"
)

// Tenant is the tenant of all work that has one.
const Tenant = "acme"

// Periods is the argument of the scheduled jobs whose labels have their periods, in intervals since Start.
type Periods struct {
	Label    string
	Start    time.Time
	Interval time.Duration
}

// couponTask is a Task with a field that has been removed since.
type couponTask struct {
	Task
	Coupon string
}

var (
	Cover = heddle.NewKind[Periods, string]("cover", quickRetry)
	// Change is a flow whose argument is its label, which says how its code changes with the upgrade.
	Change  = heddle.NewFlowKind[string, string]("change", quickRetry)
	claimed = heddle.NewSignal[couponTask]("claimed")

	// TenantKeyFromArgs and TenantKeyFromValues are jobs whose unique keys are derived from their arguments and their tenant.
	TenantKeyFromArgs   = Work.Job(newTask("tenant key from arguments"), later, heddle.JobOptions{Tenant: Tenant, UniqueByArgs: true})
	TenantKeyFromValues = Work.Job(newTask("tenant key from values"), later, heddle.JobOptions{Tenant: Tenant, UniqueByValues: true})
)

// RowAlias returns the tag that a workflow file gives to an encrypted row.
func RowAlias() string {
	return rows.NewAliases(must(keyfile.Parse([]byte(keyFile)))).Of("Ada@example.com")
}

func init() {
	generations = append(generations, generation{
		handle: func(a *App, w *heddle.Worker) {
			Cover.Handle(w, a.cover)
			Change.Handle(w, a.change)
		},
		record: func(r *recorder) {
			r.submit("tenant key from arguments", TenantKeyFromArgs)
			r.submit("tenant key from values", TenantKeyFromValues)
			r.submitTask(newTask("row"), later, heddle.JobOptions{Tags: []string{RowAlias()}})
			r.recordMovedWorkflow()
			r.recordChangedCode()
			r.recordItemRepairs()
			r.recordBulkRetry()
			r.recordPeriods()
		},
	})
}

func (a *App) cover(ctx context.Context, periods Periods) (string, error) {
	at, previous := heddle.FireTime(ctx)
	from, to := previous.Sub(periods.Start)/periods.Interval, at.Sub(periods.Start)/periods.Interval
	task := newTask(fmt.Sprintf("%s/%d to %d", periods.Label, from, to))
	if to == 0 || to == 3 {
		task.Before = []Ending{Hangs}
	}
	return a.perform(ctx, task)
}

func (a *App) change(f *heddle.Flow, label string) (string, error) {
	receive := func(losesFieldIn string) Task {
		if a.IsUpgraded && label == losesFieldIn {
			return heddle.NewSignal[Task](claimed.Name()).Receive(f)
		}
		return claimed.Receive(f).Task
	}
	if a.IsUpgraded && label == "flow with a new step" {
		return a.runStep(f, "new", newTask(label+"/new"))
	}
	first, err := a.runStep(f, "first", receive("flow with an old read message"))
	if err != nil {
		return "", err
	}
	f.Publish("waiting")
	Released.Receive(f)
	second, err := a.runStep(f, "second", receive("flow with an old unread message"))
	return first + ", " + second, err
}

func (r *recorder) recordMovedWorkflow() {
	wf := heddle.NewWorkflow("moved workflow", heddle.WorkflowOptions{Tenant: Tenant, Open: true})
	wf.Add(Work.Job(newTask("moved workflow/moved"), heddle.JobOptions{Name: "moved", Queue: "nowhere"}))
	filter := heddle.JobFilter{WorkflowID: r.submit("moved workflow", wf).ID()}
	move := must(r.client.MoveJobs(r.ctx, filter, heddle.Move{Queue: LaterQueue, Priority: 1, WithoutWorker: true}))
	must(move.Wait(r.ctx))
}

func (r *recorder) recordChangedCode() {
	oldWork := heddle.NewKind[couponTask, string](Work.Name(), later)
	r.submit("old arguments", oldWork.Job(couponTask{newTask("old arguments"), "spring"}))
	for _, label := range []string{"unchanged flow", "flow with a new step", "flow with an old read message", "flow with an old unread message"} {
		run := r.submit(label, Change.Job(label))
		for _, name := range []string{"first", "second"} {
			check(claimed.Post(r.ctx, run, couponTask{newTask(label + "/" + name), "spring"}))
		}
		r.awaitParked(run, "waiting")
	}
}

func (r *recorder) recordItemRepairs() {
	wf := heddle.NewWorkflow("skipped item")
	items := wf.Batch("items")
	render := items.Add(member("skipped item/render", FailsPermanently))
	items.Add(member("skipped item/send")).After(render)
	items.Add(member("skipped item/other", Hangs))
	wf.Add(member("skipped item/total")).After(items)
	run := r.submit("skipped item", wf)
	r.awaitOutcome(run, heddle.Failed, "items/render")
	check(run.Skip(r.ctx, "items/render", "no address"))

	wf = heddle.NewWorkflow("repeated item")
	items = wf.Batch("items")
	render = items.Add(member("repeated item/render", Succeeds, Hangs))
	items.Add(member("repeated item/send")).After(render)
	wf.Add(reader("repeated item/total", "items/render")).After(items)
	run = r.submit("repeated item", wf)
	r.awaitOutcome(run, heddle.Succeeded)
	must(run.Rerun(r.ctx, "items/render", heddle.RerunOptions{Only: true}))
	r.awaitCalls("skipped item/other")
	r.awaitTrue("the rerun of the item", func() bool { return r.app.CountCalls("repeated item/render") == 2 })
}

// recordBulkRetry leaves an operation that has refused one run, is trying the next, and has yet to retry the last.
func (r *recorder) recordBulkRetry() {
	for _, order := range []struct{ label, reaction string }{{"refunded order", "refund"}, {"tried order", "alert"}, {"untried order", "alert"}} {
		wf := heddle.NewWorkflow(order.label)
		ship := wf.Add(member(order.label+"/dispatch", FailsPermanently, Hangs))
		wf.Add(member(order.label + "/" + order.reaction)).After(ship.On(heddle.Failed))
		run := r.submit(order.label, wf)
		must(run.Wait(r.ctx))
	}
	options := heddle.RetryJobsOptions{TryFirst: 1, Despite: []string{"alert"}}
	r.runs["bulk retry"] = must(r.client.RetryJobs(r.ctx, heddle.JobFilter{Name: "dispatch"}, options)).ID()
	r.awaitTrue("the trial", func() bool { return r.app.CountCalls("tried order/dispatch") == 2 })
}

func (r *recorder) recordPeriods() {
	const interval = 2 * time.Second
	start := time.Now().Add(3 * time.Second).Truncate(time.Second)
	putSchedule := func(name string, interval time.Duration, last int) {
		check(r.client.PutSchedule(r.ctx, heddle.Schedule{
			Name: name, Cron: "@every " + interval.String(), Start: start, End: start.Add(time.Duration(last)*interval + time.Second),
			Work: Cover.Job(Periods{name, start, interval}),
		}))
	}
	awaitFire := func(occurrence int, fate heddle.Fate) (fire heddle.Fire) {
		at := start.Add(time.Duration(occurrence) * interval)
		r.awaitTrue(fmt.Sprintf("occurrence %d to be %v", occurrence, fate), func() bool {
			for schedule, err := range r.client.Schedules(r.ctx) {
				check(err)
				i := slices.IndexFunc(schedule.Fires, func(f heddle.Fire) bool { return f.At.Equal(at) })
				if schedule.Name == "slow schedule" && i >= 0 {
					fire = schedule.Fires[i]
				}
			}
			return fire.Fate == fate
		})
		return fire
	}
	// The pause drops occurrence 0. Occurrences 1 and 2 come after the recording.
	putSchedule("resumed schedule", timer, 2)
	check(r.client.PauseSchedule(r.ctx, "resumed schedule"))

	// While occurrence 0 hangs, 1 is queued and 2 is skipped. Then 3 hangs with a period that covers 2, and 4 is queued.
	putSchedule("slow schedule", interval, 4)
	first := awaitFire(0, heddle.FateStarted)
	awaitFire(2, heddle.FateSkipped)
	check(r.client.Run(first.Run).Cancel(r.ctx))
	r.awaitCalls("slow schedule/1 to 3")
	awaitFire(4, heddle.FateWaiting)
	check(r.client.ResumeSchedule(r.ctx, "resumed schedule"))
}
