package admin

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// backdate makes a run that has just been submitted look as if it had begun some time ago.
func (s *site) backdate(r *heddle.Run, by time.Duration) {
	s.t.Helper()
	s.count(`WITH b AS (UPDATE batches SET started_at = started_at - $2::interval WHERE workflow_id = $1)
		UPDATE workflows SET created_at = created_at - $2::interval WHERE id = $1 RETURNING 1`, r.ID(), by)
}

// took returns the duration in the header of a finished run.
func (p *page) took() string {
	p.t.Helper()
	const duration = `document.querySelector("[title^=Submitted] .num")`
	p.until(duration + `?.parentElement.innerText.startsWith("took")`)
	return p.told(duration + `.innerText`)
}

// paintedShare is a script for the part of a timeline row's width that has a bar.
func paintedShare(label string) string {
	return fmt.Sprintf(`(() => {
		const row = [...document.querySelectorAll(".wf-names li")].find((li) => li.querySelector("a").title.startsWith(%q));
		const canvas = document.querySelector(".wf-track canvas");
		if (!row || !canvas?.style.height) return 0;
		const y = (row.getBoundingClientRect().top + row.offsetHeight / 2 - canvas.getBoundingClientRect().top) * devicePixelRatio;
		return canvas.getContext("2d").getImageData(0, y, canvas.width, 1).data.filter((alpha, i) => i %% 4 === 3 && alpha > 0).length / canvas.width;
	})()`, label)
}

func TestCriticalPathContinuesThroughSkippedJobs(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("campaign")
	offers := wf.Batch("offers")
	for i := range 6 {
		offer := offers.Batch(fmt.Sprint("customer ", i))
		offer.Add(mail.Job(i, heddle.JobOptions{Name: "send"})).After(offer.Add(render.Job("offer", heddle.JobOptions{Name: "render"})))
	}
	pause := wf.Sleep(time.Hour, heddle.JobOptions{Name: "pause"}).After(offers)
	remind := wf.Add(mail.Job(0, heddle.JobOptions{Name: "remind"})).After(pause)
	wf.Add(report.Job("done", heddle.JobOptions{Name: "summary"})).After(remind.On(heddle.Finished | heddle.Skipped))
	r := s.submit(wf)
	s.backdate(r, 5*time.Hour)
	s.crew("mailer", 8).ways(func(kind string, _ int) error {
		if kind == "mail.send" {
			return errRefused
		}
		return nil
	})
	s.ended(r, heddle.Failed)
	path := "/workflows/" + r.ID()

	p := open(t, s.url, path+"?path=1", laptop)
	p.until(`document.querySelector(".wf-critical button")?.textContent.startsWith("batch offers 5 h")`)
	if text := p.told(`document.querySelector(".wf-critical").textContent`); !strings.Contains(text, "waited "+p.took()) || strings.Contains(text, "remind") {
		t.Errorf("the run took %s, but the path is %q", p.took(), text)
	}
	for card, isOnPath := range map[string]bool{"send, ": true, "summary, ": true, "pause, ": false, "remind, ": false} {
		p.until(fmt.Sprintf(`%s.classList.contains("dim") !== %t`, cardNamed(card), isOnPath))
	}
	// The customers' box includes the time in which their batches waited for a worker.
	p.until(`[...document.querySelectorAll(".wf-svg .box")].filter((box) => box.textContent.includes("5 h")).length === 2`)
	p.looked("times-critical-path")

	p.clickAt(cardNamed("remind, "))
	p.until(`document.querySelector("#wf-inspector .wf-why li")?.textContent.endsWith("was skipped. See pause")`)
	p.looked("times-skipped")

	p.dress(narrow.inTheDark())
	p.visit(path + "?path=1")
	p.sees("batch offers")
	p.looked("times-critical-path-phone")
	p.visit(path + "?view=timeline")
	p.until(`document.querySelector(".wf-names a[title=send]")?.innerText === "send"`)
	p.until(paintedShare("customer") + ` > 0.9`)
	p.looked("times-timeline-phone")
}

func TestWaitsHaveTheirOwnTime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	paid := heddle.NewSignal[int]("paid")
	wf := heddle.NewWorkflow("order")
	invoice := wf.Add(render.Job("invoice", heddle.JobOptions{Name: "invoice"}))
	payment := wf.Add(paid.Wait(0, heddle.JobOptions{Name: "payment"})).After(invoice)
	wf.Sleep(time.Millisecond, heddle.JobOptions{Name: "pause"}).After(payment)
	r := s.submit(wf)
	s.backdate(r, 10*time.Hour)
	s.crew("billing", 1)
	const earlier = `WITH moved AS (UPDATE finished_jobs SET started_at = started_at - interval '6 h', finished_at = finished_at - interval '6 h'
		WHERE workflow_id = $1 RETURNING 1) SELECT count(*) FROM moved`
	await.Until(t, "the invoice is ready", func() bool { return s.count(earlier, r.ID()) == 1 })
	path := "/workflows/" + r.ID()
	hasBar := fmt.Sprintf(`Math.abs(%s - 0.6) < 0.06`, paintedShare("payment"))

	p := open(t, s.url, path+"?view=timeline", laptop)
	p.until(hasBar)
	p.press(".wf-names a[title=payment]")
	p.until(`/Waiting for\s+6 h/.test(document.querySelector("#wf-inspector")?.innerText)`)
	if err := paid.Send(t.Context(), r, "payment", 1); err != nil {
		t.Fatal(err)
	}
	s.ended(r, heddle.Succeeded)
	p.visit(path + "?view=timeline&open=2")
	p.until(hasBar)
	p.press(".wf-names a[title=payment]")
	p.until(`/Waited\s+6 h/.test(document.querySelector("#wf-inspector .history")?.innerText)`)
	p.until(fmt.Sprintf(`document.querySelector(".wf-tools .num").innerText.endsWith(%q)`, " · "+p.took()))
	p.looked("times-waits")

	p.visit(path + "?sel=3")
	p.until(`/^Waited\s+[\d.<]+ m?s/.test(document.querySelector("#wf-inspector .history")?.innerText)`)
}

func TestAnAddedJobWasCreatedWhenItWasAdded(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 1)
	list := heddle.NewKind[int, heddle.None]("list")
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	list.Do(w, func(ctx context.Context, _ int) error {
		heddle.Then(ctx).Add(mail.Job(1))
		return nil
	})
	s.works(w)
	wf := heddle.NewWorkflow("campaign")
	wf.Batch("emails").AddFrom(list.Job(0))
	r := s.submit(wf)
	s.ended(r, heddle.Succeeded)
	addedAt := s.count(`SELECT floor(extract(epoch FROM added_at) * 1000)::int8 FROM append_keys WHERE workflow_id = $1`, r.ID())
	const created = `[...document.querySelectorAll(".facts dt")].find((dt) => dt.innerText === "Created")`

	p := open(t, s.url, "/jobs/"+r.ID()+"/3", laptop)
	p.until(fmt.Sprintf(`Date.parse(%s?.nextElementSibling.firstChild.dateTime) === %d`, created, addedAt))
	p.looked("times-added")

	s.count(`UPDATE append_keys SET added_at = NULL WHERE workflow_id = $1 RETURNING 1`, r.ID()) // as after an upgrade
	p.visit("/jobs/" + r.ID() + "/3")
	p.sees("Attempt 1 succeeded")
	p.until(created + ` === undefined`)
	p.misses("Waited")
}

func TestARateLimitIsExplainedInLocalTime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 1)
	if err := s.client.PutLimit(t.Context(), heddle.Limit{Match: "kind/mail.send", Rate: 1, Per: time.Hour}); err != nil {
		t.Fatal(err)
	}
	s.ended(s.submit(mail.Job(1)), heddle.Succeeded)
	r := s.submit(mail.Job(2))

	p := newTab(t, s.url, laptop)
	p.run(command(emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"}))
	p.visit("/jobs/" + r.ID())
	p.sees("the next one can start at")
	if text := p.text(); !regexp.MustCompile(`can start at [\d-]+ [\d:]+ (GMT\+9|JST)`).MatchString(text) {
		t.Errorf("the reason is not in local time:\n%s", text)
	}
}
