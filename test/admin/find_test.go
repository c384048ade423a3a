package admin

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// looksFor types a text into the top box.
func (p *page) looksFor(text string) {
	p.t.Helper()
	p.press(`.top input`)
	p.types(text + enter)
}

// exported presses the button that exports a list, and returns the rows of the file.
func (p *page) exported() [][]string {
	p.t.Helper()
	return p.exportedBy("Export CSV")
}

// exportedBy does the same with the button of this name.
func (p *page) exportedBy(button string) [][]string {
	p.t.Helper()
	ask[bool](p, `(window.saved = "", URL.createObjectURL = (b) => (b.text().then((t) => { window.saved = t; }), "#"), HTMLAnchorElement.prototype.click = () => {}, true)`)
	p.click(button)
	p.until(`window.saved !== ""`)
	rows, err := csv.NewReader(strings.NewReader(ask[string](p, `window.saved`))).ReadAll()
	if err != nil {
		p.t.Fatal(err)
	}
	return rows
}

func TestOneBoxFindsTheCustomer(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	type letter struct {
		To   string `json:"to"`
		Note string `json:"note,omitempty"`
	}
	const anna = "anna@gmx.example"
	mails := rounds.Of(12, 620)
	post := heddle.NewKind[letter, heddle.None]("letter.post", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	post.Do(w, func(_ context.Context, l letter) error {
		if l.To == anna {
			return errors.New("550 mailbox is full")
		}
		return nil
	})
	s.works(w)
	wf := heddle.NewWorkflow("christmas", heddle.WorkflowOptions{Tags: []string{"season"}})
	emails := wf.Batch("emails", heddle.BatchOptions{Tolerance: heddle.Percent(50)})
	emails.Add(post.Job(letter{To: anna}, heddle.JobOptions{Tags: []string{anna}, Uses: []string{"smtp/gmx.example"}}))
	emails.Add(post.Job(letter{"odd@example.com", "=1+1\x1b[31m invoice\u202efdp.exe"}))
	for i := range mails - 2 {
		emails.Add(post.Job(letter{To: fmt.Sprintf("p%d@example.com", i)}))
	}
	s.ended(s.submit(wf), heddle.Succeeded)
	order := heddle.NewWorkflow("order", heddle.WorkflowOptions{Unique: "order-4711"})
	order.Add(render.Job("for Anna@GMX.example", heddle.JobOptions{Delay: time.Hour}))
	s.submit(order)

	p := open(t, s.url, "/workers", wide)
	p.looksFor(anna)
	p.sees("Jobs with this tag", "550 mailbox is full", "christmas", "Other jobs with this text", "order-4711", `{"to":"anna@gmx.example"}`)
	p.picture("find")
	p.accessible()
	p.press(`td a[href*="queue:"]`)
	p.until(`location.pathname.endsWith("/jobs") && location.search.includes("queue:")`)

	p.looksFor("christ")
	p.click("christmas")
	p.press(`.wf-counts .legend a[href*="succeeded"]`)
	p.until(`location.search.includes("succeeded")`)
	rows := p.exported()
	to, note := slices.Index(rows[0], "args.to"), slices.Index(rows[0], "args.note")
	if last := rows[len(rows)-1]; len(rows) != mails || to < 0 || note < 0 || last[to] != "odd@example.com" || last[note] != "'=1+1\ufffd[31m invoice\ufffdfdp.exe" {
		t.Errorf("%d recipients of %d, in the columns %q, the last one %q", len(rows)-1, mails-1, rows[0], last)
	}

	p.looksFor("mailbox is full")
	p.sees(anna)
	p.looksFor("args:fdp.exe")
	p.sees("invoice⟨U+202E⟩fdp.exe")
	p.looksFor("uses:smtp/gmx.example")
	p.sees("550 mailbox is full")
	p.misses("example.com")
	for _, text := range []string{"order-4711", "unique:order-4711", "tag:season"} {
		p.looksFor("nobody")
		p.sees("Nothing matches")
		p.looksFor(text)
		p.until(`document.querySelectorAll("table[aria-label=Runs] tbody tr").length === 1`)
	}
	p.click("All with this tag")
	if rows := p.exported(); len(rows) != 2 || !slices.Contains(rows[1], "christmas") {
		t.Errorf("the workflows are exported as %q", rows)
	}
	p.looksFor("letter.post")
	p.until(`location.pathname.endsWith("/jobs")`)
}
