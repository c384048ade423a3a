package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

// limits puts limits of each sort, one of them full, and closes a resource.
func (s *site) limits() {
	s.t.Helper()
	for _, l := range []heddle.Limit{
		{Match: "queue/*", Running: 500},
		{Match: "kind/letter.render", Running: 1},
		{Match: "smtp/*", Rate: 100, Per: time.Minute, Smooth: true},
		{Match: "tenant/acme", Running: heddle.Unlimited, Weight: 3},
	} {
		if err := s.client.PutLimit(s.t.Context(), l); err != nil {
			s.t.Fatal(err)
		}
	}
	if err := s.client.CloseResource(s.t.Context(), "print/office", time.Hour); err != nil {
		s.t.Fatal(err)
	}
}

// row waits until the row of a table that begins with a name has a text.
func (p *page) row(table, name, text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`(%s)?.innerText.replace(/\s+/g, " ").includes(%q)`, rowOf(table, name), text))
}

func rowOf(table, name string) string {
	return fmt.Sprintf(`[...document.querySelectorAll("table[aria-label=%s] tbody tr")].find((r) => r.querySelector("b").innerText === %q)`, table, name)
}

// acts presses a button in such a row.
func (p *page) acts(table, name, button string) {
	p.t.Helper()
	b := fmt.Sprintf(`[...(%s)?.querySelectorAll("button") ?? []].find((b) => b.innerText === %q)`, rowOf(table, name), button)
	p.clickAt(b)
}

// submits presses the button of a dialog that may stay open.
func (p *page) submits() {
	p.t.Helper()
	p.press(`dialog[open] button[type=submit]`)
}

// A limit from its creation to its end, and a resource that is closed for a while, as a
// person goes through it.
func TestLimit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer", 4)
	release := c.hold()
	uses := heddle.JobOptions{Uses: []string{"smtp/gmail.com"}}

	p := open(t, s.url, "/limits", wide)
	p.sees("No limits yet", "No resources are in use")
	p.picture("limits-empty")
	p.click("New limit")
	p.sees("A trailing *")
	p.until(`document.activeElement === document.querySelector("dialog input")`)
	p.types("smtp*gmail")
	p.writes("Running at once", "0")
	p.submits()
	p.sees(`"0" is not unlimited or a positive integer`)
	p.writes("Running at once", "1")
	p.submits()
	p.sees(`use "smtp*", or name one resource`)
	p.until(`document.activeElement.closest(".field").innerText.startsWith("Resource")`)
	p.accessible()
	p.picture("limits-refused")
	p.writes("Resource", "smtp/gmail.com ")
	p.agree("New limit")

	first := s.submit(charge.Job(1, uses))
	p.row("Resources", "smtp/gmail.com", "1 of 1")
	second := s.submit(charge.Job(2, uses))
	p.row("Resources", "smtp/gmail.com", "full when a job ends")
	p.row("Limits", "smtp/gmail.com", "full")
	p.accessible()
	p.picture("limits-full")
	p.visit("/jobs/" + second.ID())
	p.sees("smtp/gmail.com is full")

	p.visit("/limits")
	p.acts("Resources", "smtp/gmail.com", "Close")
	p.writes("For how long", "soon")
	p.submits()
	p.sees(`"soon" is not a duration`)
	p.writes("For how long", "32d")
	p.submits()
	p.sees("is longer than 744h")
	p.writes("For how long", "30m")
	p.agree("Close smtp/gmail.com?")
	p.row("Resources", "smtp/gmail.com", "closed opens in 2")
	p.picture("limits-closed")
	release()
	s.ended(first, heddle.Succeeded)
	p.row("Resources", "smtp/gmail.com", "0 of 1")
	p.acts("Resources", "smtp/gmail.com", "Open now")
	s.ended(second, heddle.Succeeded)

	p.acts("Limits", "smtp/gmail.com", "Edit")
	p.writes("Starts", "100")
	p.submits()
	p.sees("set the period in which 100 jobs may start")
	p.writes("In the time of", "1m")
	p.agree("Edit the limit smtp/gmail.com")
	p.row("Limits", "smtp/gmail.com", "100 in 1 m")
	p.acts("Limits", "smtp/gmail.com", "Delete")
	p.agree("Delete the limit smtp/gmail.com?")
	p.sees("No limits yet")
}

// Searched for by its beginning, a name is shown with the limits that decide about it.
func TestLimitsOfAName(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.limits()
	for i := range 60 {
		if err := s.client.PutLimit(t.Context(), heddle.Limit{Match: fmt.Sprintf("export/%02d", i), Running: 1}); err != nil {
			t.Fatal(err)
		}
	}
	matches := `[...document.querySelectorAll("table[aria-label=Limits] tbody b")].map((b) => b.innerText).join()`
	p := open(t, s.url, "/limits", wide)
	p.sees("50 of 64 limits", "print/office")
	p.click("Show 50 more")
	p.row("Limits", "tenant/acme", "unlimited")
	p.press(`main input[type=text]`)
	p.types("smtp/gmail" + enter)
	p.until(matches + ` === "smtp/*"`)
	p.sees("No job uses a resource that begins with smtp/gmail")
	p.visit("/limits?prefix=export/1")
	p.until(matches + `.split(",").length === 10`)
	p.visit("/limits?prefix=print")
	p.sees("No limit applies to names that start with print", "print/office")
}

// A form does not write over what somebody else has done meanwhile.
func TestLimitOfTwoPeople(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	put := func(running int) {
		t.Helper()
		if err := s.client.PutLimit(t.Context(), heddle.Limit{Match: "smtp/*", Running: running}); err != nil {
			t.Fatal(err)
		}
	}
	put(20)
	p := open(t, s.url, "/limits", wide)
	p.acts("Limits", "smtp/*", "Edit")
	put(5)
	p.writes("Running at once", "30")
	p.submits()
	p.sees("Somebody has changed this limit")
	p.click("Back")
	p.click("New limit")
	p.writes("Resource", "smtp/*")
	p.writes("Running at once", "30")
	p.submits()
	p.sees("This has a limit already")
	p.click("Back")
	p.row("Limits", "smtp/*", "5")
}

// The page is a file of its own. If that does not come, the page says so, and it can be
// asked for again.
func TestLimitsLoadedLater(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var asked atomic.Int32
	proxy := proxytest.New(s.url)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/limits.js" && asked.Add(1) == 1 {
			http.Error(w, "not now", http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	t.Cleanup(front.CloseClientConnections)
	p := open(t, front.URL, "/queues", wide)
	p.sees("No queues yet")
	if n := asked.Load(); n != 0 {
		t.Errorf("another page has asked for it %d times", n)
	}
	p.click("Limits")
	p.sees("This page did not load")
	p.click("Try again")
	p.sees("No limits yet")
}

// The engine's warnings about a limit are shown once it is saved.
func TestLimitWithWarning(t *testing.T) {
	t.Parallel()
	p := open(t, newSite(t).url, "/limits", wide)
	p.click("New limit")
	p.writes("Resource", "kind/flow:import")
	p.writes("Running at once", "4")
	p.submits()
	p.sees("Created the limit kind/flow:import", "does not cap the number of open flows")
}
