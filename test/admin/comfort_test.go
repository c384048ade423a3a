package admin

import (
	"context"
	"fmt"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Long lists are in a useful order, keep their place, can be worked with keys, and fit on the screen.
func TestLongLists(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wf := heddle.NewWorkflow("reminders")
	for i := range 60 {
		hours := 1 + i*37%60
		wf.Add(mail.Job(i, heddle.JobOptions{Name: fmt.Sprintf("after-%02d", hours), Delay: time.Duration(hours) * time.Hour}))
	}
	s.submit(wf)
	const hours = `[...document.querySelectorAll("tbody tr")].map((r) => Number(/after-(\d+)/.exec(r.innerText)?.[1]))`
	p := open(t, s.url, "/jobs?state=scheduled", wide)
	p.until(hours + `.length === 50 && ` + hours + `.every((h, i) => h === i + 1)`)
	p.click("Later")
	p.until(hours + `.length === 10 && ` + hours + `.every((h, i) => h === i + 51)`)

	p.visit("/jobs?state=scheduled")
	p.sees("after-45")
	p.settled()
	ask[bool](p, `(() => { scrollTo(0, 900); [...document.querySelectorAll("tbody a")].find((a) => a.innerText.includes("after-30")).click(); return true })()`)
	p.sees("Why it is not running")
	p.until(`/^\d{4}-\d\d-\d\d [\d:.]+ \S+ \(/.test(document.querySelector("dl.facts time").innerText)`) // with its zone
	ask[bool](p, `(history.back(), true)`)
	p.until(`scrollY === 900`)

	p.tick("after-30")
	p.types("a")
	p.until(`document.activeElement.closest('[aria-label="Selected jobs"]') !== null && document.activeElement.innerText === "Run now"`)

	for i := range 50 {
		w := heddle.NewWorker(s.client, heddle.WorkerConfig{Name: fmt.Sprintf("mailer-%02d", i)})
		mail.Handle(w, func(context.Context, int) (string, error) { return "sent", nil })
		s.works(w)
	}
	p.visit("/workers")
	p.sees("50 sessions")
	p.until(`document.documentElement.scrollHeight <= innerHeight`)
	p.accessible()
	p.picture("workers-many")
	p.press(`.worker-tiles a`)
	p.sees("Drain", "mail.send")
}
