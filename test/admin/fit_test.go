package admin

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	heddle "github.com/heddle-io/heddle/sdk"
)

// isWhole is a script that tells whether no part of the graph is out of view.
const isWhole = `document.querySelector(".wf-svg .card") !== null && document.querySelector(".wf-minimap") === null`

// opensWhole checks that a run's graph is whole on a laptop, before and after a click on a card has opened the panel.
func (p *page) opensWhole(run, card string) {
	p.t.Helper()
	tab := open(p.t, p.base, run, laptop)
	defer tab.close()
	tab.settled()
	tab.until(isWhole)
	tab.clickAt(cardNamed(card + ", "))
	tab.until(`document.querySelector("#wf-inspector h2") !== null`)
	tab.settled()
	tab.until(isWhole)
}

// chainOfSteps is too long to fit on a laptop with all its texts.
func chainOfSteps() *heddle.Workflow {
	wf := heddle.NewWorkflow("steps")
	last := wf.Add(taskNamed("step 0"))
	for i := 1; i < 12; i++ {
		last = wf.Add(taskNamed(fmt.Sprintf("step %d", i))).After(last)
	}
	return wf
}

func TestTheGraphStaysWholeUntilItIsMoved(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	run := "/workflows/" + s.submit(chainOfSteps()).ID()
	p := open(t, s.url, run, laptop)
	p.opensWhole(run, "step 11")

	// Nobody handles the jobs, and the header explains that with the job's name.
	p.until(`document.querySelector("[aria-label='Why jobs are waiting'] a")?.innerText === "step 0"`)
	p.click("Zoom in")
	p.until(`location.hash.includes("cam=")`)
	const zoom = `document.querySelector(".wf-zoom").innerText`
	chosen := ask[string](p, zoom)
	p.clickAt(cardNamed("step 5, "))
	p.sees("Comes after")
	p.settled()
	if got := ask[string](p, zoom); got != chosen {
		t.Errorf("the panel has changed the user's zoom from %s to %s", chosen, got)
	}
}

// The first click opens the panel, which moves the card away from under the pointer.
func TestADoubleClickOpensTheCardThatItBeganOn(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := open(t, s.url, "/workflows/"+s.submit(campaign(5, 0)).ID(), laptop)
	x, y := p.aim(cardNamed("mail.send, 5 jobs"))
	p.run(chromedp.MouseClickXY(x, y))
	ask[string](p, `probe.endClick()`)
	p.sees("By state")
	p.settled()
	p.run(chromedp.MouseClickXY(x, y, chromedp.ClickCount(2)))
	p.until(`document.querySelectorAll(".wf-svg .mini").length === 5`)
}
