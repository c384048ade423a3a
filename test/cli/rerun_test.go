package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// repairScene has an engine, and a worker whose parts fail if their number is above limit.
type repairScene struct {
	*office
	client *heddle.Client
	worker *heddle.Worker
	part   heddle.Kind[partArgs, int]
	limit  atomic.Int32
	calls  atomic.Int32
}

type partArgs struct {
	Number int32 `json:"number"`
}

func newRepairScene(t *testing.T) *repairScene {
	url, _ := startEngine(t, func(*engine.Config) {})
	return newRepairSceneAt(t, url)
}

func newRepairSceneAt(t *testing.T, url string) *repairScene {
	s := &repairScene{office: &office{t: t, url: url}, client: sdkClient(t, url), part: heddle.NewKind[partArgs, int]("part")}
	s.worker = heddle.NewWorker(s.client, heddle.WorkerConfig{})
	s.part.Handle(s.worker, func(_ context.Context, args partArgs) (int, error) {
		s.calls.Add(1)
		if args.Number > s.limit.Load() {
			return 0, heddle.NoRetry(errors.New("the server is down"))
		}
		return int(args.Number), nil
	})
	return s
}

func (s *repairScene) parts(count int32) (jobs []heddle.Job) {
	for n := range count {
		jobs = append(jobs, s.part.Job(partArgs{n + 1}, heddle.JobOptions{Name: fmt.Sprint("part", n+1)}))
	}
	return jobs
}

// runToEnd submits work, waits for its end, and returns the id of the run.
func (s *repairScene) runToEnd(work heddle.Work) string {
	s.t.Helper()
	run, err := s.client.Submit(s.t.Context(), work)
	if err == nil {
		_, err = run.Wait(s.t.Context())
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return run.ID()
}

func TestRetryThenRerunOfATotal(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	report := heddle.NewKind[heddle.None, int]("report")
	report.Handle(s.worker, func(ctx context.Context, _ heddle.None) (total int, _ error) {
		for member, err := range s.part.AllResults(ctx, "parts") {
			if err != nil {
				return 0, err
			}
			total += member.Value
		}
		return total, nil
	})
	works(t, s.worker)
	s.limit.Store(2)
	wf := heddle.NewWorkflow("sum")
	batch := wf.Batch("parts")
	batch.AddAll(slices.Values(s.parts(4)))
	wf.Add(report.Job(heddle.None{}, heddle.JobOptions{Name: "report"})).After(batch.On(heddle.Finished))
	id := s.runToEnd(wf)
	run := func(line string) said { return s.line(strings.ReplaceAll(line, "RUN", id)) }

	s.want(run("give-up RUN/parts/part4"), exitDone)
	s.want(run("show RUN/parts/part4"), exitDone, "given up by")
	s.want(run("retry RUN --downstream --dry-run"), exitDone, "keep their idempotency keys")
	s.want(run("show RUN"), exitDone, "retry failed: heddle retry ", " --recommended")
	s.want(run("retry RUN --include-omitted --dry-run"), exitDone, "1 job that somebody already resolved", `out of date: "report"`)
	s.limit.Store(4)
	s.want(run("retry workflow:RUN resolved:no -y"), exitDone, "retried 1 job")
	s.until("show "+id, "report (an upstream job ran again; a rerun would repeat 1 succeeded job or step; if that is safe: heddle rerun ")
	s.want(run("watch RUN"), exitFailed)
	s.want(run("show RUN/report"), exitDone, "succeeded, out of date")
	s.until("status", "a repaired run still has earlier results; see heddle show ")

	s.want(s.heddle("n\n", "rerun", id+"/report"), exitRefused, "1 job that had succeeded would run again", "nothing was changed")
	s.want(run("rerun RUN/report --wait"), exitFailed, "running 1 job again")
	s.want(run("watch RUN/report"), exitDone, "6")
	if shown := run("show RUN").out; strings.Contains(shown, "out of date") {
		t.Errorf("the report is still out of date:\n%s", shown)
	}
	s.want(run("rerun RUN/parts/part4 --set nubmer:=1 --dry-run"), exitDone, `adds the new field "nubmer"`)
	s.want(run("rerun RUN/parts/part4 --set number:=1 --wait"), exitDone, "running 2 jobs again")
	s.want(run("watch RUN/report"), exitDone, "7")
	if calls := s.calls.Load(); calls != 6 {
		t.Errorf("the parts have run %d times, want 4 and one for each repair", calls)
	}
	s.want(run("rerun kind:part workflow:RUN --dry-run"), exitDone, "would rerun 4 jobs", "5 jobs that had succeeded would run again", "(--only)")
	s.want(run("rerun kind:part workflow:RUN -y"), exitDone, "rerun 4 jobs")
	s.want(run("watch RUN"), exitDone)

	s.want(run("rerun RUN/parts/part1 --only --wait"), exitDone, "running 1 job again", `out of date: "report"`)
	s.want(run("rerun RUN/report --wait"), exitDone)

	follower := heddle.NewWorkflow("follower")
	follower.Add(s.parts(1)[0]).After(follower.Add(heddle.Ended(id, heddle.EndedOptions{Name: "sum"})))
	followerID := s.runToEnd(follower)
	s.want(run("rerun RUN/report --wait"), exitDone)
	s.want(run("show "+followerID), exitDone, "sum (an upstream job ran again")
	s.want(run("rerun "+followerID+"/part1 --dry-run"), exitDone, "the workflow node sum has an outdated result")
	s.want(run("rerun "+followerID+"/sum --wait"), exitDone)
	if shown := run("show " + followerID).out; strings.Contains(shown, "out of date") {
		t.Errorf("the wait is still out of date:\n%s", shown)
	}

	for line, complaint := range map[string]string{
		"rerun":                            "needs an ID",
		"rerun RUN --state failed":         "--state needs search terms",
		"rerun RUN/parts --set number:=1":  "need the ID of one job",
		"rerun kind:unknown":               "nothing to rerun",
		"rerun kind:part --wait":           "--wait needs exactly one ID",
		"rerun RUN/report --timeout 1s":    "--timeout needs --wait",
		"retry workflow:RUN resolved:sure": "neither yes nor no",
	} {
		s.want(run(line), exitUsage, complaint)
	}
}

// The total has a lower node number than the subtotal that it reads. A rerun of the total alone would publish a wrong sum.
func TestOfferedRerunIncludesStaleSubtotals(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	subtotal := heddle.NewKind[heddle.None, int]("subtotal")
	subtotal.Handle(s.worker, func(ctx context.Context, _ heddle.None) (sum int, _ error) {
		for member, err := range s.part.AllResults(ctx, "parts") {
			if err != nil {
				return 0, err
			}
			sum += member.Value
		}
		return sum, nil
	})
	published := make(chan int, 10)
	total := heddle.NewKind[heddle.None, heddle.None]("total")
	total.Do(s.worker, func(ctx context.Context, _ heddle.None) error {
		sum, err := subtotal.Result(ctx, "subtotal")
		published <- sum
		return err
	})
	works(t, s.worker)
	s.limit.Store(2)
	wf := heddle.NewWorkflow("sum")
	totalNode := wf.Add(total.Job(heddle.None{}, heddle.JobOptions{Name: "total"}))
	batch := wf.Batch("parts", heddle.BatchOptions{Tolerance: heddle.Percent(50)})
	batch.AddAll(slices.Values(s.parts(3)))
	totalNode.After(batch, wf.Add(subtotal.Job(heddle.None{}, heddle.JobOptions{Name: "subtotal"})).After(batch))
	id := s.runToEnd(wf)
	await.Receive(t, "the first total", published)
	s.limit.Store(3)
	s.want(s.line("retry "+id+" --wait"), exitDone)

	offerOf := func(shown string) string {
		_, offer, _ := strings.Cut(s.line("show "+shown).out, "repeat 2 succeeded jobs or steps; if that is safe: heddle ")
		offer, _, _ = strings.Cut(offer, ")")
		return offer
	}
	offer := offerOf(id)
	if ofJob := offerOf(id + "/total"); offer == "" || ofJob != offer {
		t.Fatalf("the run offers %q, and its total offers %q; want the same rerun", offer, ofJob)
	}
	s.want(s.line(offer+" -y"), exitDone, "running 2 jobs again")
	if sum := await.Receive(t, "the corrected total", published); sum != 6 {
		t.Errorf("after %q, the total is %d, want 6", offer, sum)
	}
}

// The commands go to a follower that has never led, which has to plan them as the leader would.
func TestAdviceRepairsTheBatchOfAFlow(t *testing.T) {
	t.Parallel()
	cluster, _, followers := harness.StartThreeNodes(t)
	s := newRepairSceneAt(t, cluster.URL(followers[0]))
	// The follower accepts a batch option only once it knows that all engines can repair batches.
	probe := heddle.NewWorkflow("probe")
	probe.Batch("empty", heddle.BatchOptions{FailFast: true})
	s.runToEnd(probe)
	campaign := heddle.NewFlowKind[heddle.None, heddle.None]("campaign")
	campaign.Do(s.worker, func(f *heddle.Flow, _ heddle.None) error {
		emails := f.Batch("emails", func(_ context.Context, g *heddle.Group) { g.AddAll(slices.Values(s.parts(5))) })
		_, _ = emails.Get() // the flow accepts failures
		return nil
	})
	works(t, s.worker)
	s.limit.Store(3)
	partlyResolved := s.runToEnd(campaign.Job(heddle.None{}))
	s.want(s.line("give-up "+partlyResolved+"/emails/part4"), exitDone)
	const offer = "emails has 2 failed jobs; to see what an explicit retry would do: heddle "
	s.want(s.line("show "+partlyResolved), exitDone, offer)
	s.want(s.line("retry --dry-run "+partlyResolved+"/emails"), exitDone, "resolved")
	s.want(s.line("give-up "+partlyResolved+"/emails/part5"), exitDone)
	wantNone(t, s.line("show "+partlyResolved), "heddle retry")
	s.calls.Store(0)
	id := s.runToEnd(campaign.Job(heddle.None{}))

	_, advised, _ := strings.Cut(s.line("show "+id).out, offer)
	advised, _, _ = strings.Cut(advised, " --dry-run\n")
	s.limit.Store(5)
	s.want(s.line(advised+" --wait"), exitDone, "retried 2 jobs")
	if calls := s.calls.Load(); calls != 7 {
		t.Errorf("after %q, the parts have run %d times, want 5 and 2", advised, calls)
	}
	s.want(s.line("rerun "+id+"/emails"), exitRefused, "flow")
}

func TestOfferedRestartRepeatsOnlyWhatFollowsTheBatch(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	var reports atomic.Int32
	campaign := heddle.NewFlowKind[heddle.None, heddle.None]("campaign")
	campaign.Do(s.worker, func(f *heddle.Flow, _ heddle.None) error {
		emails := f.Batch("emails", func(_ context.Context, g *heddle.Group) { g.AddAll(slices.Values(s.parts(5))) })
		_, _ = emails.Get() // the flow accepts failures
		_, err := heddle.RunStep(f, "report", func(context.Context) (int32, error) { return reports.Add(1), nil })
		return err
	})
	works(t, s.worker)
	s.limit.Store(3)
	id := s.runToEnd(campaign.Job(heddle.None{}))
	s.limit.Store(5)
	s.want(s.line("retry "+id+"/emails --despite report --wait"), exitDone)

	reports.Store(0)
	_, offer, _ := strings.Cut(s.line("show "+id).out, "a restart would repeat 1 succeeded job or step; if that is safe: heddle ")
	offer, _, _ = strings.Cut(offer, ")")
	s.want(s.line(offer+" -y --wait"), exitDone)
	if shown := s.line("show " + id).out; reports.Load() != 1 || s.calls.Load() != 7 || strings.Contains(shown, "out of date") {
		t.Errorf("%q has run %d reports and %d more parts, want 1 and 0:\n%s", offer, reports.Load(), s.calls.Load()-7, shown)
	}
}

func TestScheduledRunsAreRerunInTurn(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	var mu sync.Mutex
	var years []int
	gate := make(chan struct{}, 3)
	load := heddle.NewKind[heddle.None, heddle.None]("load")
	load.Do(s.worker, func(ctx context.Context, _ heddle.None) error {
		at, _ := heddle.FireTime(ctx)
		mu.Lock()
		years = append(years, at.UTC().Year())
		mu.Unlock()
		select {
		case <-gate:
		case <-ctx.Done():
		}
		return nil
	})
	works(t, s.worker)
	wantYears := func(want ...int) {
		t.Helper()
		await.NoError(t, "the years have begun", func() error {
			mu.Lock()
			defer mu.Unlock()
			if fmt.Sprint(years) != fmt.Sprint(want) {
				return fmt.Errorf("the years are %v, want %v", years, want)
			}
			return nil
		})
	}
	first := time.Now().UTC().Year() - 3
	s.want(s.line("schedule set yearly --cron @yearly load"), exitDone)
	for _, year := range []int{first + 1, first} { // so the earlier time has the younger run
		s.want(s.line(fmt.Sprintf("schedule backfill yearly --from %d-12-01 --to %d-02-01 -y", year-1, year)), exitDone, "1 past occurrence will start")
		gate <- struct{}{}
		await.Until(t, "the run has begun", func() bool { return len(gate) == 0 })
	}
	await.Until(t, "both runs have ended", func() bool { return strings.Count(s.line("list kind:load --state succeeded").out, "succeeded") == 2 })

	latest := strings.Fields(s.line("schedule runs yearly -q").out)[0]
	s.want(s.line("show "+latest), exitDone, "yearly, for ")
	printed, _, exitCode := background(t, "-e", s.url, "rerun", "kind:load", "-y")
	printed.await(t, "2 runs of the schedule yearly, for ")
	wantYears(first+1, first, first)
	gate <- struct{}{}
	wantYears(first+1, first, first, first+1)
	if code := await.Receive(t, "the end of the command", exitCode); code != exitDone {
		t.Errorf("the exit code is %d:\n%s", code, printed)
	}
	gate <- struct{}{}
}

func TestRetryOfTwoRunsKeepsToTheirUniqueKey(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	var ids []string
	for range 2 {
		run, err := s.client.Submit(t.Context(), s.part.Job(partArgs{1}, heddle.JobOptions{Unique: "invoice-7"}))
		if err != nil {
			t.Fatal(err)
		}
		s.want(s.line("cancel "+run.ID()), exitDone)
		ids = append(ids, run.ID())
	}
	s.want(s.line("retry "+strings.Join(ids, " ")), exitRefused, "retried 1 job", "holds its unique key")
}

func TestRerunWarnsThatRowsKeepTheirLetter(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("ann", "bob"))
	const file = `name: offer
once: offer
jobs:
  mails: {each: {file: people.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Offer, text: %s}}
`
	o.want(o.heddle("", "run", o.write("offer.yaml", fmt.Sprintf(file, "Helo"))), exitDone)
	o.wantMails("ann", "bob")
	o.write("offer.yaml", fmt.Sprintf(file, "Hello"))
	o.want(o.heddle("", "rerun", "offer/mails", "--dry-run"), exitDone, "run with their stored values and template")
	o.wantMails()
}
