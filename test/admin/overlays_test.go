package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Whatever opens over the page can be used without a mouse and by those who hear
// it: axe finds nothing serious while it is open, the focus goes into it and
// stays there, Escape closes it, and the focus comes back to where it was.
func TestWhatOpens(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer", 8)
	c.ways(failOne)
	failed := s.submit(campaign(60, 0))
	s.ended(failed, heddle.Failed)
	graph := "/workflows/" + failed.ID()

	for _, o := range []struct {
		name, path string
		narrow     bool
		open       string // what is pressed: the focus comes back to it
		then       string // what is chosen in the menu that this opens, if any
		inside     string // what opens
		stays      bool   // Tab does not leave it
	}{
		{name: "preview", path: graph, open: `.wf-do button`, inside: `dialog[open]`},
		{name: "question-with-note", path: "/jobs/" + failed.ID() + "/6", open: `.notice.error [role=group] > button`, inside: `dialog[open]`, stays: true},
		{name: "question-of-danger", path: graph, open: `.wf-do button[popovertarget]`, then: `.wf-do .more-actions button.danger:last-child`, inside: `dialog[open]`, stays: true},
		{name: "keys", path: "/jobs", open: `[aria-label="Show keyboard shortcuts"]`, inside: `dialog[open]`, stays: true},
		{name: "drawer", path: "/jobs", narrow: true, open: `.menu-button`, inside: `.rail.open`, stays: true},
		{name: "bulk", path: "/jobs?state=failed", open: `tbody input[type=checkbox]`, inside: `[aria-label="Selected jobs"]`},
	} {
		t.Run(o.name, func(t *testing.T) {
			p := newTab(t, s.url, wide)
			for _, l := range []look{wide, wide.inTheDark()} {
				if o.narrow {
					l.width, l.height, l.scale, l.touch = narrow.width, narrow.height, narrow.scale, narrow.touch
				}
				p.dress(l)
				p.visit(o.path)
				p.until(`document.querySelector(` + fmt.Sprintf("%q", o.open) + `) !== null`)
				p.settled()
				ask[bool](p, fmt.Sprintf(`document.querySelector(%q).focus(), true`, o.open))
				p.types(" ")
				if o.then != "" {
					p.until(`document.querySelector(".more-actions:popover-open") !== null`)
					ask[bool](p, fmt.Sprintf(`document.querySelector(%q).focus(), true`, o.then))
					p.types(" ")
				}
				p.until(fmt.Sprintf(`document.querySelector(%q) !== null`, o.inside))
				inside := fmt.Sprintf(`document.querySelector(%q)?.contains(document.activeElement)`, o.inside)
				if o.name != "bulk" { // which stands beside the list and takes no focus
					p.until(inside)
				}
				p.accessible()
				theme := "light"
				if l.dark {
					theme = "dark"
				}
				p.picture("open-" + o.name + "-" + theme)
				if o.stays {
					for range 12 {
						p.types(kb.Tab)
						// Beyond the last there may be the browser's own controls, never the page behind.
						if !ask[bool](p, inside+` || document.activeElement === document.body`) {
							t.Errorf("Tab has left it to %s", ask[string](p, `document.activeElement.outerHTML.slice(0, 200)`))
							break
						}
					}
				}
				p.types(escape)
				p.until(fmt.Sprintf(`document.querySelector(%q) === null`, o.inside))
				p.until(fmt.Sprintf(`document.activeElement === document.querySelector(%q)`, o.open))
			}
		})
	}
}

// The inspector beside the graph, and the offers below the filter.
func TestInspectorAndOffers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer", 8)
	c.ways(failOne)
	failed := s.submit(campaign(60, 0))
	s.ended(failed, heddle.Failed)
	for _, l := range []look{wide, wide.inTheDark(), narrow} {
		p := open(t, s.url, "/workflows/"+failed.ID(), l)
		card := `[...document.querySelectorAll("svg [role=button]")].find((e) => e.textContent.trim().startsWith("mail.send"))`
		p.until(card)
		ask[bool](p, card+`.focus(), true`)
		p.clickAt(card)
		p.until(`document.getElementById("wf-inspector") !== null`)
		p.sees("60")
		p.until(`(() => { const r = ` + card + `.querySelector(".face").getBoundingClientRect(), e = document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2);
			return e?.closest(".wf-stage") !== null && e?.closest("#wf-inspector") === null; })()`)
		p.accessible()
		p.picture(fmt.Sprintf("open-inspector-%d-%t", l.width, l.dark))
		p.types(kb.Enter) // opens the card as a mosaic
		p.until(`document.querySelector("[data-mosaic] canvas") !== null`)
		p.accessible()
		p.picture(fmt.Sprintf("open-mosaic-%d-%t", l.width, l.dark))
		p.types(escape)
		p.until(`document.querySelector("[data-mosaic]") === null`)
		p.types(escape)
		p.until(`document.getElementById("wf-inspector") === null`)
		p.until(card + ` === document.activeElement`)

		p.visit("/jobs")
		p.press(`[aria-label="Filters"]`)
		p.until(`document.querySelector(".offers") !== null`)
		p.accessible()
		p.picture(fmt.Sprintf("open-offers-%d-%t", l.width, l.dark))
		p.types(kb.Tab)
		p.until(`document.querySelector(".offers").contains(document.activeElement)`)
		p.types("\r")
		p.until(`document.activeElement.value?.endsWith(":")`)
		p.types("mail.send" + enter)
		p.until(`new URLSearchParams(location.search).get("q")?.endsWith("mail.send")`)
		p.types(escape)
		p.until(`document.querySelector(".offers") === null`)
		p.close()
	}
}

// The chosen dot of a mosaic is in sight, whoever chose it: the address, an arrow
// key, the list of the inspector.
func TestMosaicShowsTheChosen(t *testing.T) {
	t.Parallel()
	const jobs = 6000
	s := newSite(t)
	wf := heddle.NewWorkflow("many")
	all := wf.Batch("all")
	for i := range jobs {
		all.Add(mail.Job(i))
	}
	r := s.submit(wf)
	// Node 1 is the batch, 2 the first of its members. Near, the mosaic is larger
	// than what is seen of it.
	p := open(t, s.url, "/workflows/"+r.ID()+"?sel=c2.5900&open=2", look{width: 1100, height: 620, scale: 1})
	dot := `(() => { const d = document.querySelector(".wf-ring")?.getBoundingClientRect(), s = document.querySelector(".wf-stage").getBoundingClientRect();
		return d && d.x >= s.x && d.right <= s.right && d.y >= s.y && d.bottom <= s.bottom &&
			document.elementFromPoint(d.x + d.width / 2, d.y + d.height / 2)?.closest("[data-mosaic]") !== null; })()`
	p.until(dot)
	// A smaller stage resets the camera. That also happens if the warning above the graph appears late.
	p.run(chromedp.EmulateViewport(1090, 620))
	p.until(`innerWidth === 1090`)
	p.settled()
	p.until(dot)
	for range 8 {
		p.types("+")
	}
	p.types(kb.ArrowRight)
	p.until(`location.search.includes("sel=c2.5901")`)
	p.until(dot)
	p.picture("mosaic-chosen")
	for range 40 { // far up
		p.types(kb.ArrowUp)
	}
	p.until(`Number(new URLSearchParams(location.search).get("sel").split(".")[1]) < 3000`)
	p.until(dot)
	p.press(`.wf-back`)
	p.until(`new URLSearchParams(location.search).get("sel") === "c2"`)
	p.press(`#wf-inspector .wf-nodes li:nth-child(3) a`)
	p.until(`location.search.includes("sel=c2.4")`)
	p.until(dot)
	if strings.Contains(p.text(), "no longer in the graph") {
		t.Error("the card is not found")
	}
}

// A page that becomes wide while the drawer is open, as a tablet that is turned,
// goes on as one without a drawer.
func TestDrawerOfAPageThatWidens(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := open(t, s.url, "/jobs", narrow)
	p.press(`.menu-button`)
	p.until(`document.querySelector(".column").inert`)
	p.run(chromedp.EmulateViewport(wide.width, wide.height))
	p.until(`!document.querySelector(".column").inert && document.querySelector(".scrim") === null`)
}
