package admin

import (
	"errors"
	"fmt"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// click clicks what bears the name, with the mouse.
func (p *page) click(name string) {
	p.t.Helper()
	p.clickHereOrUnderMore(fmt.Sprintf(`%s(%q)[0]`, found, name), name)
}

// act clicks the button of the page that has exactly this text.
func (p *page) act(text string) {
	p.t.Helper()
	p.clickHereOrUnderMore(fmt.Sprintf(`[...document.querySelectorAll("main button")].find((b) => b.innerText === %q)`, text), text)
}

// view chooses a tab of a run's page.
func (p *page) view(label string) {
	p.t.Helper()
	p.clickAt(fmt.Sprintf(`[...document.querySelectorAll(".wf-tabs a")].find((a) => a.innerText === %q)`, label))
}

// actInInspector clicks a button for the selected node. The run has buttons of the same names.
func (p *page) actInInspector(text string) {
	p.t.Helper()
	p.clickAt(fmt.Sprintf(`[...document.querySelectorAll(".wf-inspector button")].find((b) => b.innerText === %q)`, text))
}

// clickHereOrUnderMore clicks an element. If an action under "More" has exactly the label, and the element has not, it chooses that action.
func (p *page) clickHereOrUnderMore(element, label string) {
	p.t.Helper()
	action := fmt.Sprintf(`[...document.querySelectorAll(".more-actions b")].find((b) => b.textContent === %q)`, label)
	p.until(element + " || " + action)
	if ask[bool](p, fmt.Sprintf(`Boolean(%s) && %s?.innerText !== %q`, action, element, label)) {
		p.clickAt(action + `.closest(".more-actions").previousElementSibling`)
		element = action + `.parentElement`
	}
	p.clickAt(element)
}

// press clicks the first element that a CSS selector finds.
func (p *page) press(selector string) {
	p.t.Helper()
	p.clickAt(fmt.Sprintf(`document.querySelector(%q)`, selector))
}

// clickAt clicks an element once, and fails the test if the click misses.
//
// The page is live, so news may move an element at any moment, however long it has been at
// rest. Finding it, pressing the button and releasing it are three messages to the browser.
// The page is therefore held still from the first to the last.
func (p *page) clickAt(element string) {
	p.t.Helper()
	x, y := p.aim(element)
	p.run(chromedp.MouseClickXY(x, y))
	if miss := ask[string](p, `probe.endClick()`); miss != "" {
		p.fail(fmt.Errorf("a click on %s at %v, %v has missed: %s", element, x, y, miss))
	}
}

// aim waits until the page has settled and an element can be clicked, and returns its
// middle. It leaves the page held.
func (p *page) aim(element string) (x, y float64) {
	p.t.Helper()
	p.until(element)
	type spot struct {
		X, Y     float64
		Obstacle string
	}
	p.await("cannot click "+element, func() error {
		at, err := evaluate[spot](p, `probe.aim(() => `+element+`)`)
		if at.Obstacle != "" {
			return errors.New(at.Obstacle)
		}
		x, y = at.X, at.Y
		return err
	})
	return x, y
}

// offers reports whether the settled page has something to click that bears the name.
func (p *page) offers(name string) bool {
	p.t.Helper()
	p.settled()
	return ask[bool](p, fmt.Sprintf(`%s(%q).length > 0`, found, name))
}

// types types text and keys (kb.Enter and such) at the focus. It lets the page settle first,
// because the page binds keys and moves the focus only after it has been drawn. All keys
// have the same time, so a slow machine cannot tear a shortcut such as "g q" apart.
func (p *page) types(keys string) {
	p.t.Helper()
	p.idle()
	now := input.TimeSinceEpoch(float64(time.Now().UnixMicro()) / 1e6)
	p.run(chromedp.KeyEvent(keys, func(key *input.DispatchKeyEventParams) { key.Timestamp = now }))
}
