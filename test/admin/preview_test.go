package admin

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

const filesPerRegion = 40

// etlSite runs a wide workflow with a tolerated failure at its left end. Until it is fixed, three loads fail at its right end.
type etlSite struct {
	*repairSite
	run     *heddle.Run
	isFixed atomic.Bool
	loaded  atomic.Int32
}

func newETLSite(t *testing.T) *etlSite {
	list := heddle.NewKind[string, heddle.None]("list-files")
	load := heddle.NewKind[int, heddle.None]("load-file")
	s := &etlSite{}
	s.repairSite = newRepairSite(t, func(w *heddle.Worker) {
		list.Do(w, func(ctx context.Context, _ string) error {
			for n := range filesPerRegion {
				heddle.Then(ctx).Add(load.Job(n))
			}
			return nil
		})
		load.Do(w, func(_ context.Context, n int) error {
			causes := []string{"the disk is full", "a column is missing", "the file is truncated"}
			if n < len(causes) && !s.isFixed.Load() {
				return heddle.NoRetry(errors.New(causes[n]))
			}
			s.loaded.Add(1)
			return nil
		})
	})
	wf := heddle.NewWorkflow("nightly-etl")
	last := wf.Add(taskNamed("prepare")).After(addTasks(wf, "probes", 1, "probe", "broken probe"))
	for _, name := range []string{"snapshot", "validate", "partition", "lock", "truncate"} {
		last = wf.Add(taskNamed(name)).After(last)
	}
	regions := wf.Batch("regions").After(last)
	regions.Batch("europe", heddle.BatchOptions{Tolerance: heddle.Count(2)}).AddFrom(list.Job("europe"))
	wf.Add(taskNamed("publish")).After(regions)
	wf.Add(taskNamed("alert")).After(regions.On(heddle.Failed))
	s.run = s.submit(wf)
	s.ended(s.run, heddle.Failed)
	return s
}

// countsJobs waits until the counts of the run's legend add up to n.
func (p *page) countsJobs(n int) {
	p.t.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll(".wf-counts .legend b")].reduce((sum, b) => sum + Number(b.innerText), 0) === %d`, n))
}

// plans waits until the graph marks exactly these cards, as "label: badge" in alphabetical order.
func (p *page) plans(marks string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll(".wf-svg .plan")]
		.map((badge) => badge.parentElement.querySelector("title").textContent.split(",")[0] + ": " + badge.textContent).sort().join("; ") === %q`, marks))
}

func TestAFailedRunShowsItsCauseAndOneButton(t *testing.T) {
	t.Parallel()
	s := newETLSite(t)
	p := newTab(t, s.url, laptop)
	for _, l := range []look{laptop, laptop.inTheDark(), narrow} {
		name := fmt.Sprintf("etl-%d-%t", l.width, l.dark)
		p.dress(l)
		p.visit("/")
		p.sees("nightly-etl")
		p.looked(name + "-overview")
		p.click("nightly-etl")
		p.sees("europe: 3 failed, 2 allowed", "the disk is full", "1 tolerated failure", "Retry failed")
		p.misses("the server is down")
		p.looked(name)
		p.until(`[...document.querySelectorAll("main button")].filter((b) => b.checkVisibility() && b.innerText.includes("Retry")).length === 1`)
		p.until(`(() => {
			const red = document.querySelectorAll(".card.broken"), box = red[0]?.getBoundingClientRect();
			return red.length === 1 && red[0].contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
		})()`)
		share := ask[float64](p, `(box => (Math.min(box.bottom, innerHeight) - box.top) / innerHeight)(document.querySelector(".wf-stage").getBoundingClientRect())`)
		t.Logf("%s: the graph has %.2f of the height", name, share)
		if want := map[bool]float64{false: 0.55, true: 0.45}[l.touch]; share < want {
			t.Errorf("the graph should have %v of the height", want)
		}
		p.act("Retry failed")
		p.plans("load-file: run 3; publish: run 1")
		p.looked(name + "-preview")
	}
}

func TestTheGraphPreviewsARerunAndThenShowsTheCurrentExecution(t *testing.T) {
	t.Parallel()
	s := newETLSite(t)
	s.isFixed.Store(true)
	p := open(t, s.url, "/workflows/"+s.run.ID(), laptop)
	p.countsJobs(51)
	p.clickAt(cardNamed("list-files"))
	p.view("Jobs")
	before := p.address()

	p.click("Rerun from here")
	p.sees("repeat 37, run 3")
	p.types(escape)
	p.until(`document.querySelector("table[aria-label=Jobs]") !== null`)
	p.until(fmt.Sprintf(`[...new URL(%q, location).searchParams].sort().join() === [...new URLSearchParams(location.search)].sort().join()`, before))

	p.click("Rerun from here")
	p.plans("alert: may repeat 1; list-files: repeat 1; load-file: repeat 37, run 3; publish: run 1")
	p.looked("etl-rerun")
	p.agree("Repeat 39 succeeded jobs")
	s.ended(s.run, heddle.Succeeded)
	if got := s.loaded.Load(); got != 37+filesPerRegion {
		t.Errorf("%d files were loaded", got)
	}
	p.view("Graph")
	p.sees("repaired")
	p.countsJobs(51)
	p.until(cardNamed("load-file, 40 jobs: 40 succeeded"))
	p.looked("etl-repaired")
	p.view("Timeline")
	p.sees("After repair 1")
	p.looked("etl-timeline")
	p.click("repaired")
	p.sees("was rerun")
	p.looked("etl-event")

	p.act("Rerun")
	p.sees("Rerun all of nightly-etl?")
	p.click("Overview")
	p.misses("Rerun all of")
}

func TestARerunAsksAgainIfItWouldRepeatMoreThanItSaid(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.finishBatch("spring", heddle.Failed, 0, "offer", "broken")
	p := open(t, s.url, "/workflows/"+run.ID(), laptop)
	p.sees("Retry failed")
	p.act("Rerun")
	p.sees("Repeat 1 succeeded job")
	if _, err := run.Retry(t.Context(), heddle.RetryOptions{}); err != nil {
		t.Fatal(err)
	}
	s.ended(run, heddle.Succeeded)
	p.submits()
	p.sees("confirm again", "Repeat 2 succeeded jobs")
	s.repeated("broken")
}

// Another failure keeps the last job from running, so the preview of one retry does not promise it.
func TestAPreviewOmitsWhatAnotherFailureBlocks(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("import")
	wf.Add(taskNamed("publish")).After(addTasks(wf, "files", 0, "broken sales", "broken stock"))
	r := s.submit(wf)
	s.ended(r, heddle.Failed)
	p := open(t, s.url, "/workflows/"+r.ID(), laptop)
	p.clickAt(cardNamed("broken sales, job"))
	p.actInInspector("Retry")
	p.plans("broken sales: run 1")
	p.sees("Will run 1 job")
	p.until(`document.querySelector("dialog .notes").getBoundingClientRect().bottom <= document.querySelector("dialog .field").getBoundingClientRect().top`)
	p.until(isWhole)
}

func TestAPreviewCountsHeldWork(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("launch")
	first := wf.Batch("first")
	first.HoldOnFailure()
	first.Add(taskNamed("broken ann"))
	second := addTasks(wf, "second", 0, "bob", "cyd")
	second.After(first)
	wf.Add(taskNamed("report")).After(second)
	p := open(t, s.url, "/workflows/"+s.submit(wf).ID(), laptop)
	p.sees("on hold")
	p.act("Retry failed")
	p.plans("bob: run 1; broken ann: run 1; cyd: run 1; report: run 1")
	p.sees("Run 4 jobs")
	p.click("Back")
	p.act("Resolve")
	p.sees("3 jobs that waited for a repair would be skipped")
	p.agree("Resolve first?")
	p.sees("3 skipped")
}
