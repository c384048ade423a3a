package admin

import (
	"fmt"
	"testing"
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
