package admin

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A workflow of 100,000 jobs is one picture, at once and in few elements, and
// nothing of it is cut off silently.
func TestHundredThousand(t *testing.T) {
	rounds.Long(t)
	const thousands = 100
	s := newSite(t)
	wf := heddle.NewWorkflow("newsletter")
	letter := wf.Add(render.Job("news", heddle.JobOptions{Name: "letter"}))
	mails := wf.Batch("mails").After(letter)
	for i := range 1000 * thousands {
		mails.Add(mail.Job(i))
	}
	wf.Add(report.Job("done", heddle.JobOptions{Name: "report"})).After(mails.On(heddle.Finished))
	r := s.submit(wf)

	body, err := json.Marshal(map[string]any{"workflowId": r.ID()})
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Timeout: await.Patience}
	res, err := client.Post(s.url+"/heddle.v1.WorkflowService/Graph", "application/json", strings.NewReader(string(body)))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(res.Body)
	res.Body.Close()
	if err != nil || res.StatusCode != http.StatusOK || len(answer) >= 100_000 {
		t.Errorf("the graph's answer: %s, %d bytes, want fewer than 100,000 (%v)", res.Status, len(answer), err)
	}

	p := open(t, s.url, "/workflows", wide)
	var first time.Duration
	for range 3 { // the machine has other things to do as well: the best of them tells
		p.visit("/workflows")
		p.sees("newsletter")
		begun := time.Now()
		p.click("newsletter")
		p.until(`document.querySelector("svg .card") !== null`)
		if took := time.Since(begun); first == 0 || took < first {
			first = took
		}
	}
	t.Logf("first picture after %v, answer %d bytes", first.Round(time.Millisecond), len(answer))
	if most := rounds.Most(1500*time.Millisecond, await.Patience); first > most {
		t.Errorf("the first picture came after %v, want %v", first, most)
	}
	p.sees(fmt.Sprintf("×%dK", thousands))
	if n := ask[int](p, `document.querySelectorAll("svg .card *, svg .card").length`); n >= 600 {
		t.Errorf("%d elements in cards, want fewer than 600", n)
	}
	p.picture("workflow-100k")

	p.sees(fmt.Sprintf("0 of %d,002 jobs", thousands))
	s.crew("mailer", 500)
	s.ended(r, heddle.Succeeded)
	p.sees(fmt.Sprintf("%d,002 succeeded", thousands))
	p.click("Timeline")
	p.sees("mail.send")
	p.settled()
	p.picture("timeline-100k")
	p.zoomsIn()
	p.view("Jobs")
	p.sees("letter.render")
	p.click("Events")
	p.sees("newsletter succeeded", "report succeeded on mailer")
}

// zoomsIn zooms into the timeline of a workflow of 100,000 jobs: each time finer
// strips are asked for, of the part that is seen, and they come at once. The part
// is in the address.
func (p *page) zoomsIn() {
	p.t.Helper()
	reads := `performance.getEntriesByType("resource").filter((e) => e.name.endsWith("/Timeline") && e.responseEnd > 0)`
	var all []float64
	for i, deep := range slices.Repeat([]int{3, 3, 4}, 3) {
		if i > 0 && i%3 == 0 { // once more from the beginning
			p.click("Show the whole time")
			p.until(`new URLSearchParams(location.search).get("time") === null`)
		}
		before := ask[int](p, reads+`.length`)
		p.types(strings.Repeat("+", deep))
		p.until(fmt.Sprintf(`%s.length > %d`, reads, before))
		took := ask[float64](p, reads+`.at(-1).duration`)
		p.t.Logf("strips of %s after %.0f ms", ask[string](p, `document.querySelector(".wf-tools .num").innerText`), took)
		all = append(all, took)
	}
	// The machine has other things to do as well: the best of them tells.
	most := rounds.Most(300*time.Millisecond, await.Patience)
	if best := slices.Min(all); best > 1000*most.Seconds() {
		p.t.Errorf("finer strips came after %.0f ms at best, want %v", best, most)
	}
	p.until(`new URLSearchParams(location.search).get("time") !== null`)
	p.picture("timeline-100k-zoomed")
	shown := ask[string](p, `document.querySelector(".wf-tools .num").innerText`)
	p.visit(p.address())
	p.until(fmt.Sprintf(`document.querySelector(".wf-tools .num")?.innerText === %q`, shown))
	p.click("Show the whole time")
	p.until(`new URLSearchParams(location.search).get("time") === null`)
}

// The page shows a campaign as it runs, without anyone asking again.
func TestLiveProgress(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer", 8)
	release := c.hold()
	r := s.submit(campaign(40, 0))
	p := open(t, s.url, "/workflows/"+r.ID(), wide)
	p.sees("0 of 45 jobs", "running")
	release()
	p.sees("44 succeeded")
	s.ended(r, heddle.Succeeded)
	p.sees("succeeded")
	if n := ask[int](p, `performance.getEntriesByType("resource").filter((e) => e.name.includes("LiveService/Watch")).length`); n > 1 {
		t.Errorf("%d streams were opened, want at most one that is still open", n)
	}
}

// The graph is walked along its edges with the keyboard, opened and closed.
func TestKeyboardWalk(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.crew("mailer", 8)
	r := s.submit(campaign(40, 0))
	s.ended(r, heddle.Succeeded)
	p := open(t, s.url, "/workflows/"+r.ID(), wide)
	p.sees("letter", "mail.send")
	at := func(name string) {
		t.Helper()
		p.until(fmt.Sprintf(`(document.activeElement?.textContent || "").trim().startsWith(%q)`, name))
	}
	p.clickAt(`[...document.querySelectorAll("svg [role=button]")].find((e) => e.textContent.trim().startsWith("letter"))`)
	at("letter")
	p.types(kb.ArrowRight)
	at("mails")
	p.types(kb.ArrowLeft)
	at("letter")
	p.types(kb.ArrowRight)
	p.types(kb.ArrowRight)
	p.until(`/^(finish|list refusals|summary)/.test((document.activeElement?.textContent || "").trim())`)
	p.until(`location.search.includes("sel=")`)
	p.types("?")
	p.sees("Keyboard shortcuts")
	p.picture("keys")
	p.types(escape)
	p.types("gq")
	p.until(`location.pathname.endsWith("/queues")`)
	p.types("/")
	p.until(`document.activeElement?.tagName === "INPUT"`)
	p.types(kb.Backspace + "kind:mail.send" + enter) // unlike a keyboard, chromedp types the slash although the page has taken the key
	p.until(`location.pathname.endsWith("/jobs")`)
	p.sees("mail.send")
}
