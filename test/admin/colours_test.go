package admin

import (
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// redThings is a script that describes everything on the page that has the colour of a failure or an error, canvases included.
const redThings = `(() => {
  const sample = document.body.appendChild(document.createElement("i"));
  const reds = ["--state-failed", "--danger"].map((name) => (sample.style.color = "var(" + name + ")", getComputedStyle(sample).color));
  sample.remove();
  const hasRedPixel = (canvas) => {
    const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
    for (let i = 0; i < data.length; i += 4) if (data[i] > 170 && data[i + 1] < 60 && data[i + 3] > 200) return true;
    return false;
  };
  const isRed = (e) => e.matches("canvas") ? hasRedPixel(e) : ["color", "backgroundColor", "fill", "stroke"].some((part) => reds.includes(getComputedStyle(e)[part]));
  return [...document.querySelectorAll("main *")].filter((e) => e.checkVisibility() && !e.closest("button.danger") && isRed(e)).map((e) => e.outerHTML.slice(0, 200));
})()`

// showsNoRed waits until the settled page has nothing red.
func (p *page) showsNoRed() {
	p.t.Helper()
	p.settled()
	p.await(p.address()+" has something red", func() error {
		red, err := evaluate[[]string](p, redThings)
		if err == nil && len(red) > 0 {
			return fmt.Errorf("%q", red)
		}
		return err
	})
}

// A tolerated failure is counted in every view, and is red in none.
func TestToleratedFailuresAreNotRed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 8).ways(func(kind string, n int) error {
		if kind == "mail.send" && n == 3 {
			return heddle.NoRetry(errRefused)
		}
		return nil
	})
	r := s.submit(campaign(40, 10))
	s.ended(r, heddle.Succeeded)
	run := "/workflows/" + r.ID()
	p := newTab(t, s.url, laptop)
	// Node 2 is the batch, 3 its first job, and 6 the job that fails.
	for _, path := range []string{
		"/", "/workflows", run, run + "?fold=tolerated", run + "?sel=2", run + "?sel=c3&open=3", run + "?sel=6",
		run + "?view=table", run + "?view=timeline&open=3", run + "?view=events", run + "?view=history",
	} {
		p.visit(path)
		p.sees("1 tolerated")
		p.showsNoRed()
	}
	p.accessible()
	p.visit("/jobs/" + r.ID() + "/6")
	p.sees("tolerated", errRefused.Error())
	p.showsNoRed()
	p.visit("/jobs?q=kind:mail.send")
	p.sees("failed tolerated")
	p.until(redThings + `.every((html) => !html.includes("error-line"))`) // the tab for failed jobs keeps its icon
	p.dress(laptop.inTheDark())
	p.visit(run + "?sel=6")
	p.sees(errRefused.Error())
	p.accessible()
}

// A held run says so wherever it is listed. Only the failure that holds it is red, also while its card is selected.
func TestAHeldRunSaysOnHold(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	wf := heddle.NewWorkflow("monthly-payroll")
	notices := addTasks(wf, "notices", 1, "broken notice", "notice")
	pay := wf.Add(taskNamed("broken payment")).After(notices).HoldOnFailure()
	wf.Add(taskNamed("books")).After(pay)
	run := "/workflows/" + s.submit(wf).ID()

	p := open(t, s.url, run, laptop)
	p.until(`document.querySelector(".wf-title .badge")?.innerText === "on hold"`)
	p.sees("1 failed", "1 tolerated")
	p.until(`["harmless", "failed"].every((tone) => document.querySelector(".wf-counts .bar [data-state=" + tone + "]"))`)
	fill := `getComputedStyle(` + cardNamed("broken payment, job") + `.querySelector(".face")).fill`
	p.until(`document.querySelectorAll(".card.broken").length === 1`)
	before := ask[string](p, fill)
	p.clickAt(cardNamed("broken payment, job"))
	p.until(`document.querySelector(".card.broken.chosen") !== null`)
	if after := ask[string](p, fill); after != before {
		t.Errorf("the failed card turns from %s to %s when it is selected", before, after)
	}

	p.looksFor("payroll") // a part of the name
	const row = `[...document.querySelectorAll("table[aria-label$=uns] tr")].some((row) => /monthly-payroll.*on hold.*1 tolerated/s.test(row.innerText))`
	p.until(row)
	for _, path := range []string{"/workflows", "/"} {
		p.visit(path)
		p.until(row)
	}
	p.accessible()
}
