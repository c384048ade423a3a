package admin

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// Every click relies on the probe, and the probe relies on how Preact schedules its drawing.
// If a new Preact did that in another way, clicks would only miss now and then.
func TestAHeldPageIsNotDrawn(t *testing.T) {
	t.Parallel()
	p := open(t, newSite(t).url, "/queues", wide)
	p.sees("No queues yet")
	ask[chromedp.Void](p, `probe.hold()`)
	ask[bool](p, `history.pushState(null, "", "/workflows"), dispatchEvent(new PopStateEvent("popstate"))`)
	p.idle()
	const heading = `document.querySelector("main h1").innerText`
	if got := ask[string](p, heading); got != "Capacity" {
		t.Errorf("the held page has changed to %q", got)
	}
	ask[chromedp.Void](p, `probe.release()`)
	p.until(heading + ` === "Runs"`)
}
