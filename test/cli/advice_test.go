package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The end of a sleep sends what was to wait for days, so a terminal asks first. The advice follows the state of the run.
func TestAdviceAndTheEndOfASleep(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("ann", "bob"))
	id := o.id(o.write("offer.yaml", `name: offer
once: offer
jobs:
  rest: {sleep: 3d}
  reminder: {after: rest, each: {file: people.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Reminder, text: Hello}}
  paid: {after: reminder, signal: paid}
`))
	if shown := o.line("show offer/rest").out; strings.Contains(shown, "advice") {
		t.Errorf("a sleep should get no advice:\n%s", shown)
	}
	o.want(o.heddle("n\n", "trigger", "offer/rest"), 1, `could start at once: "reminder" with about`, "nothing was changed")
	o.want(o.line("pause offer"), 0, "offer: paused")
	o.want(o.line("explain offer"), 0, "advice: resume: heddle resume offer\n")
	o.want(o.line("resume offer"), 0)
	o.wantMails()

	o.want(o.line("trigger offer/rest"), 0, "The sleep would end early", "offer/rest: it is due now")
	o.until("explain offer/paid", "for the signal")
	o.wantMails("ann", "bob")
	o.want(o.line("show offer/paid"), 0, "send signal: heddle signal offer/paid\n")
	o.want(o.line("reject offer/paid declined"), 0)
	o.until("show offer", "retry failed: heddle retry")
	o.want(o.line("show "+id), 0, "heddle retry offer --recommended\n", "offer/paid: ")

	// The rows of a file that is read later cannot be counted.
	o.write("later.yaml", `name: later
jobs:
  mails: {each: {file: people.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Later, text: Hello}}
`)
	o.id(o.write("chain.yaml", "name: chain\nonce: chain\njobs:\n  rest: {sleep: 3d}\n  remind: {after: rest, run: later.yaml}\n"))
	o.want(o.line("trigger chain/rest --dry-run"), 0, `"remind" with one job for each row that later.yaml reads for it.`)
}

func TestTheEndOfASleepDoesNotCountAProducerAsItsJobs(t *testing.T) {
	t.Parallel()
	s := newFiguresScene(t)
	wf := heddle.NewWorkflow("offer")
	rest := wf.Sleep(72*time.Hour, heddle.JobOptions{Name: "rest"})
	wf.Batch("reminders").After(rest).AddFrom(s.namedPart("list", 1))
	run, err := s.client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	got := call(t, []string{"HEDDLE_ENGINE=" + s.url}, "trigger", run.ID()+"/rest", "--dry-run")
	if want := `could start at once: "reminders".`; !strings.Contains(got.out+got.err, want) {
		t.Errorf("the plan lacks %q:\n%s%s", want, got.out, got.err)
	}
}

func TestARetryAfterARefundNeedsConfirmation(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	s.limit.Store(1)
	refund := heddle.JobOptions{Name: "refund"}
	sell := heddle.NewFlowKind[bool, heddle.None]("sell")
	sell.Do(s.worker, func(f *heddle.Flow, usesUndo bool) error {
		giveBack := func() error {
			_, err := s.part.Run(f, partArgs{}, refund)
			return err
		}
		if usesUndo {
			f.Undo(giveBack)
		}
		_, err := s.part.Map(f, []partArgs{{1}, {2}})
		if !usesUndo {
			return errors.Join(err, giveBack())
		}
		return err
	})
	works(t, s.worker)
	order := func(on heddle.Outcome, refundArgs partArgs) string {
		wf := heddle.NewWorkflow("order")
		parcels := wf.Batch("parcels")
		parcels.AddAll(slices.Values(s.parts(3)))
		wf.Add(s.part.Job(refundArgs, refund)).After(parcels.On(on))
		return s.runToEnd(wf)
	}
	const warning = `A repair does not revert work that started after the failure: "refund"`
	refunded := order(heddle.Failed, partArgs{})
	for _, id := range []string{refunded, refunded + "/parcels", refunded + "/parcels/part2"} {
		s.want(s.line("show "+id), exitDone, " --recommended --despite refund\n", warning)
		s.want(s.line("explain "+id), exitDone, " --recommended --despite refund\n", warning)
		s.want(s.heddle("n\n", "retry", id, "--recommended"), exitRefused, warning, "will run: ", `risk:     does not revert "refund"`, "[y/N]")
	}
	s.want(s.line("retry --dry-run --despite refund workflow:"+refunded), exitDone, warning, "will run: 2 jobs")
	_, preview, _ := strings.Cut(s.line("show "+s.runToEnd(sell.Job(false))).out, "failed job; to see what an explicit retry would do: heddle ")
	preview, _, _ = strings.Cut(preview, "\n")
	s.want(s.line(preview), exitDone, warning)
	undone := s.line("show " + s.runToEnd(sell.Job(true)))
	s.want(undone, exitDone, "heddle give-up")
	wantNone(t, undone, "heddle retry")

	// A script gets the warning, but no hint that it is too late to follow.
	proceeded := s.line("retry --despite refund " + refunded)
	s.want(proceeded, exitDone, warning, "retried 2 jobs")
	wantNone(t, proceeded, "--downstream")

	// Work that follows every outcome, or that has not started, is no reaction to the failure. Nor is a failed refund an obstacle.
	for _, id := range []string{
		order(heddle.Failed|heddle.Succeeded, partArgs{}), order(heddle.Cancelled, partArgs{}), order(heddle.Failed, partArgs{9}),
		order(heddle.Failed, partArgs{9}) + "/refund",
	} {
		s.want(s.line("show "+id), exitDone, "heddle retry")
		s.want(s.heddle("n\n", "retry", id), exitDone, "retried")
	}
}

func TestAdviceForFailuresThatTheRepairOmits(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("nightly")
	load := wf.Add(s.part.Job(partArgs{1}, heddle.JobOptions{Name: "load"}))
	wf.Add(s.part.Job(partArgs{2}, heddle.JobOptions{Name: "report"})).After(load.On(heddle.Always))
	id := s.runToEnd(wf)
	repair := "to repair the run: heddle retry " + id + " --recommended\n"
	s.want(s.line("show "+id+"/report"), exitDone, repair)
	s.want(s.line("retry --recommended "+id+"/report"), exitRefused, repair)

	for _, job := range []string{"/report", "/load"} {
		s.want(s.line("give-up "+id+job), exitDone)
		wantNone(t, s.line("show "+id+job), "heddle retry")
	}
	wantNone(t, s.line("show "+id), "heddle retry")
	wantNone(t, s.line("explain "+id), "heddle retry")
}

func wantNone(t *testing.T, got said, text string) {
	t.Helper()
	if strings.Contains(got.out+got.err, text) {
		t.Errorf("the output should not contain %q:\n%s%s", text, got.err, got.out)
	}
}

func TestAdviceBeginsWithTheFailedRunsThatWereAwaited(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	reportOn := func(runs ...string) string {
		wf := heddle.NewWorkflow("report")
		report := wf.Add(s.part.Job(partArgs{}))
		for i, run := range runs {
			report.After(wf.Add(heddle.Ended(run, heddle.EndedOptions{Name: fmt.Sprint("import", i)})))
		}
		return s.runToEnd(wf)
	}
	orders, stock := s.runToEnd(s.part.Job(partArgs{1})), s.runToEnd(s.part.Job(partArgs{1}))
	daily := reportOn(orders, stock)
	weekly := reportOn(daily, orders)
	runs := []string{orders, stock, daily, weekly}

	const first = "first the work that it waited for: heddle "
	s.want(s.line("show "+weekly+"/import0"), exitDone, first)
	_, advice, _ := strings.Cut(s.line("show "+weekly).out, first)
	advice, _, _ = strings.Cut(advice, "\n")
	repairs := strings.Split(advice, "; then: heddle ")
	if len(repairs) != len(runs) {
		t.Fatalf("the advice is %q, want one command for each of %d runs", repairs, len(runs))
	}
	s.limit.Store(1)
	for _, repair := range repairs {
		run := strings.Fields(repair)[1]
		wantNone(t, s.line("show "+run), first)
		s.want(s.line(repair), exitDone, "retried")
		s.want(s.line("watch "+run), exitDone)
	}
	for _, run := range runs {
		s.want(s.line("watch "+run), exitDone)
	}
}

func TestAdviceDoesNotRestartACancelledRunThatWasAwaited(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	campaign, err := s.client.Submit(t.Context(), heddle.NewKind[int, heddle.None]("unserved").Job(1))
	if err != nil {
		t.Fatal(err)
	}
	s.must("cancel -y " + campaign.ID())
	wf := heddle.NewWorkflow("report")
	wf.Add(heddle.Ended(campaign.ID(), heddle.EndedOptions{Name: "campaign"}))
	wf.Add(s.part.Job(partArgs{1}))
	shown := s.line("show " + s.runToEnd(wf))
	s.want(shown, exitDone, "heddle retry")
	wantNone(t, shown, "first the work that it waited for")
}

func TestAdviceIgnoresWaitsThatTheRepairOmits(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	tolerated, resolved, needed := s.runToEnd(s.part.Job(partArgs{1})), s.runToEnd(s.part.Job(partArgs{1})), s.runToEnd(s.part.Job(partArgs{1}))
	wf := heddle.NewWorkflow("report")
	wf.Batch("optional", heddle.BatchOptions{Tolerance: heddle.Count(1)}).Add(heddle.Ended(tolerated))
	wf.Add(heddle.Ended(resolved, heddle.EndedOptions{Name: "resolved"}))
	wf.Add(heddle.Ended(needed))
	id := s.runToEnd(wf)
	s.must("give-up " + id + "/resolved")
	s.want(s.line("show "+id), exitDone, "first the work that it waited for: heddle retry "+needed+" --recommended; then: heddle retry "+id+" --recommended\n")
}

func TestAdviceNamesTheHeldFailureThatWasAwaited(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("import")
	load := wf.Add(s.part.Job(partArgs{1}, heddle.JobOptions{Name: "load"})).HoldOnFailure()
	wf.Add(s.part.Job(partArgs{})).After(load)
	held, err := s.client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	wf = heddle.NewWorkflow("report")
	wf.Add(s.part.Job(partArgs{})).After(wf.Add(heddle.Ended(held.ID(), heddle.EndedOptions{Path: "load"})))
	report := s.runToEnd(wf)
	first, second := "retry "+held.ID()+"/load --recommended", "retry "+report+" --recommended"
	s.want(s.line("show "+report), exitDone, "first the work that it waited for: heddle "+first+"; then: heddle "+second+"\n")
	s.limit.Store(1)
	s.must(first)
	s.must("watch " + held.ID())
	s.must(second)
	s.must("watch " + report)
}

func TestAdviceWaitsForAFailureBranchInProgress(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	refund, approved := heddle.NewFlowKind[int, heddle.None]("refund"), heddle.NewSignal[heddle.None]("approved")
	refund.Do(s.worker, func(f *heddle.Flow, _ int) error {
		approved.Receive(f)
		return nil
	})
	works(t, s.worker)
	wf := heddle.NewWorkflow("order")
	wf.Add(refund.Job(1, heddle.JobOptions{Name: "refund"})).After(wf.Add(s.part.Job(partArgs{1})).On(heddle.Failed))
	run, err := s.client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	s.until("show "+run.ID(), `this work is still handling the failure, and would continue beside the repair: "refund"`)
	wantNone(t, s.line("show "+run.ID()), "heddle retry")
}

// The commands come from the manual. The run must finish, and nothing may run for the item that is given up.
func TestFinishingARunWithoutOneItem(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	s.limit.Store(41)
	total := heddle.NewKind[heddle.None, int]("total")
	total.Handle(s.worker, func(ctx context.Context, _ heddle.None) (sum int, _ error) {
		for member, err := range s.part.AllResults(ctx, "customers") {
			if err != nil {
				return 0, err
			}
			sum += member.Value
		}
		return sum, nil
	})
	works(t, s.worker)
	wf := heddle.NewWorkflow("bills")
	customers := wf.Batch("customers")
	for _, number := range []int32{41, 42} {
		customer := customers.Batch(fmt.Sprint(number))
		render := customer.Add(s.part.Job(partArgs{number}, heddle.JobOptions{Name: "render"}))
		customer.Add(s.part.Job(partArgs{1}, heddle.JobOptions{Name: "charge"})).After(render)
	}
	wf.Add(total.Job(heddle.None{}, heddle.JobOptions{Name: "total"})).After(customers)
	id := s.runToEnd(wf)

	_, section, _ := strings.Cut(readFile(t, "../../docs/repairs.md"), "## One item can never succeed")
	_, commands, _ := strings.Cut(section, "```sh\n")
	commands, _, _ = strings.Cut(commands, "```")
	command, _, _ := strings.Cut(strings.ReplaceAll(commands, "RUN", id), "\n")
	command = strings.TrimPrefix(command, "heddle ")
	s.want(s.line(command+" --dry-run"), exitDone, "would skip 1 job")
	s.want(s.line(command+" --result 1"), exitUsage, "not both")
	s.want(s.line(command+" --yes"), exitDone, "skipped 1 job")
	s.want(s.line("watch "+id), exitDone)
	sum, err := total.ResultOf(t.Context(), s.client.Run(id), "total")
	if calls := s.calls.Load(); err != nil || sum != 41+1 || calls != 3 {
		t.Errorf("the total is %d after %d calls, want 42 after 3: %v", sum, calls, err)
	}
}
