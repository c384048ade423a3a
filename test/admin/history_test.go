package admin

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// Two mails fail; ada dismisses one and retries the other. Every attempt stays on
// the page, with what she did and why.
func TestHistoryKeepsAttemptsAndActions(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *engine.Config) {
		c.Authorize = func(*http.Request) (string, engine.Role, error) { return "ada", engine.RoleOperator, nil }
	})
	c := s.crew("mailer", 10)
	c.ways(func(kind string, n int) error {
		if kind == "mail.send" && n < 2 {
			return fmt.Errorf("550 mailbox %d is unavailable", n)
		}
		return nil
	})
	r := s.submit(campaign(5, 0))
	s.ended(r, heddle.Failed)
	c.ways(nil)
	const dismissed, retried = 3, 4 // nodes
	p := open(t, s.url, fmt.Sprintf("/jobs/%s/%d", r.ID(), dismissed), wide)
	p.sees("Attempt 1 failed on mailer", "Attempt 2 failed on mailer")
	p.click("Count as succeeded")
	p.sees("Count mail.send in mails as succeeded?")
	p.types("sent by post")
	p.agree("Count mail.send in mails as succeeded?")
	p.sees("Counted as succeeded by ada, ", ": sent by post", "Attempt 1 failed on mailer", "Attempt 2 failed on mailer", "mailbox 0 is unavailable", "Waited until somebody counted it as succeeded")
	p.settled()
	p.accessible()
	p.picture("job-dismissed")

	p.visit("/workflows/" + r.ID())
	p.click("Retry failed")
	p.sees("Retry the failures of spring campaign?")
	p.types("the mailbox is back")
	p.agree("Retry the failures of spring campaign?")
	p.sees("10 succeeded")
	s.ended(r, heddle.Succeeded)
	p.visit(fmt.Sprintf("/jobs/%s/%d", r.ID(), retried))
	p.sees("Attempt 2 failed on mailer", "mailbox 1 is unavailable", "Waited until somebody retried it", "The workflow was retried by ada", "the mailbox is back", "Attempt 3 succeeded on mailer")

	p.visit("/workflows/" + r.ID() + "?view=events")
	p.sees("mail.send 3 failed (attempt 2) on mailer", "mail.send 3 was counted as succeeded by ada sent by post", "mail.send 3 counts as succeeded",
		"mail.send 4 failed (attempt 2) on mailer", "spring campaign was retried by ada the mailbox is back", "mail.send 4 succeeded (attempt 3)")

	p.visit(fmt.Sprintf("/workflows/%s?view=timeline&open=%d&sel=%d", r.ID(), dismissed, dismissed))
	p.sees("Counted as succeeded by ada, ", ": sent by post", "runs counted as succeeded") // in the inspector, and the key of the timeline
	p.until(`[...document.querySelectorAll("dt")].every((e) => e.textContent !== "Ran")`)
	p.settled()
	p.picture("timeline-dismissed")

	p.visit("/jobs?q=kind:mail.send")
	p.sees("counted as succeeded ")
}
