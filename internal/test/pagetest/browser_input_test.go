package pagetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chromedp/chromedp"
)

// click clicks what bears the name, with the mouse.
func (p *page) click(name string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`%s(%q).length > 0`, found, name))
	p.clickAt(fmt.Sprintf(`%s(%q)[0]`, found, name))
}

// act clicks the button of the page that has exactly this text. It waits for that button, since those of a flow appear
// only when the engine has said which commands it would carry out.
func (p *page) act(text string) {
	p.t.Helper()
	button := fmt.Sprintf(`[...document.querySelectorAll("main button")].find((b) => b.innerText === %q)`, text)
	p.until(button)
	p.clickAt(button)
}

// press clicks the first element that a CSS selector finds.
func (p *page) press(selector string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`document.querySelector(%q) !== null`, selector))
	p.clickAt(fmt.Sprintf(`document.querySelector(%q)`, selector))
}

// clickAt clicks an element once nothing lies over it and it stays where it is:
// what is being read may still move it. A click that came to nothing, because the
// browser heeded no input yet or drew the element anew under the pointer, is
// clicked again, as a person would. So is one that missed because the element has
// moved at the last moment; the page does not get that click.
func (p *page) clickAt(element string) {
	p.t.Helper()
	late := time.After(patience)
	for {
		x, y := p.rest(element, late)
		ask[bool](p, fmt.Sprintf(`(() => {
			const e = %s, named = (n) => n.nodeName + " " + (n.getAttribute?.("aria-label") ?? n.textContent.slice(0, 60));
			window.clicked = "nothing";
			window.addEventListener("click", (click) => {
				const box = e.getBoundingClientRect();
				const hasMoved = click.x < box.left || click.x > box.right || click.y < box.top || click.y > box.bottom;
				if (e.isConnected && hasMoved && !e.contains(click.target)) {
					click.preventDefault();
					click.stopPropagation();
					return;
				}
				window.clicked = e.contains(click.target) ? "" : click.target.contains(e) || !e.isConnected ? "nothing" : named(click.target);
			}, {capture: true, once: true});
			return true;
		})()`, element))
		p.run(chromedp.MouseClickXY(x, y))
		switch hit := p.clicked(); hit {
		case "":
			return
		case "nothing":
			p.t.Logf("a click on %s at %v, %v came to nothing", element, x, y)
		default:
			p.fail(fmt.Errorf("a click on %s at %v, %v hit %s", element, x, y, hit))
		}
		select {
		case <-late:
			p.fail(fmt.Errorf("clicks on %s come to nothing", element))
		default:
		}
	}
}

// clicked is what the last click has hit instead of what it was meant for,
// "nothing" if it is not heard of within 3 s. Another document in the place of
// the one that was clicked was its effect.
func (p *page) clicked() string {
	late := time.After(3 * time.Second)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		ctx, cancel := context.WithTimeout(p.ctx, patience)
		hit, err := chromedp.Run(ctx, chromedp.Evaluate[string](`window.clicked ?? ""`))
		cancel()
		if err == nil && hit != "nothing" {
			return hit
		}
		select {
		case <-tick.C:
		case <-late:
			return "nothing"
		}
	}
}

// rest waits until an element can be clicked and stays where it is, and tells
// where its middle is.
func (p *page) rest(element string, late <-chan time.Time) (x, y float64) {
	p.t.Helper()
	tick := time.NewTicker(30 * time.Millisecond)
	defer tick.Stop()
	at, free := p.middle(element)
	for {
		select {
		case <-tick.C:
		case <-late:
			p.fail(fmt.Errorf("%s does not come to rest where it can be clicked (%v, free: %t)", element, at, free))
		}
		before := at
		at, free = p.middle(element)
		if free && slices.Equal(at, before) {
			return at[0], at[1]
		}
	}
}

// middle brings an element into view and tells where its middle is, and whether
// it is what is seen there.
func (p *page) middle(element string) (at []float64, free bool) {
	p.t.Helper()
	found := ask[[]float64](p, fmt.Sprintf(`(() => {
		const e = %s;
		e.scrollIntoView({block: "center", inline: "nearest"});
		const r = e.getBoundingClientRect(), x = r.x + r.width / 2, y = r.y + r.height / 2;
		const hit = document.elementFromPoint(x, y);
		return [x, y, hit !== null && (e.contains(hit) || hit.contains(e)) ? 1 : 0];
	})()`, element))
	return found[:2], found[2] == 1
}

// offers tells whether something can be clicked that bears the name.
func (p *page) offers(name string) bool {
	p.t.Helper()
	return ask[bool](p, fmt.Sprintf(`%s(%q).length > 0`, found, name))
}

// types types text and keys (kb.Enter and such) at the focus.
func (p *page) types(keys string) {
	p.t.Helper()
	p.run(chromedp.KeyEvent(keys))
}
