package admin

import (
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Whoever zooms into the timeline and goes back at once sees the whole time, also while the
// page writes the part into its address.
func TestWholeTimeRightAfterZooming(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 8)
	r := s.submit(campaign(5, 0))
	p := open(t, s.url, "/workflows/"+r.ID()+"?view=timeline", wide)
	p.sees("succeeded", "mail.send")
	p.settled()
	for after := 110; after <= 140; after += 3 { // the address follows after 120 ms
		lost := ask[string](p, fmt.Sprintf(`(async () => {
			const press = (key) => document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
			const rest = (ms) => new Promise((done) => setTimeout(done, ms));
			press("+");
			await rest(%d);
			press("f");
			await probe.settle();
			await rest(120); // Timers fire in order, so the page's own has fired by then.
			await probe.settle();
			return new URLSearchParams(location.search).get("time") ?? "";
		})()`, after))
		if lost != "" {
			t.Errorf("after %d ms the page shows %s, not the whole time", after, lost)
		}
	}
}

// A click also counts if the address has just changed and the page has not been redrawn yet.
func TestWholeTimeBeforeTheRedraw(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 8)
	r := s.submit(campaign(5, 0))
	s.ended(r, heddle.Succeeded)
	p := open(t, s.url, "/workflows/"+r.ID()+"?view=timeline&time=0-1", wide)
	const button = `document.querySelector("[aria-label^='Show the whole time']")`
	p.until(button + `?.disabled === false`)
	showsWholeTime := ask[bool](p, `(async () => {
		await probe.hold();
		history.replaceState(null, "", location.href.replace("time=0-1", "time=0-2"));
		dispatchEvent(new PopStateEvent("popstate"));
		`+button+`.click();
		probe.release();
		await probe.settle();
		return `+button+`.disabled;
	})()`)
	if !showsWholeTime {
		t.Fatal("the timeline is still zoomed in")
	}
	p.until(`new URLSearchParams(location.search).get("time") === null`)
}
