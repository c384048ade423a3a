package admin

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// picks chooses an entry of the list with the label.
func (p *page) picks(label, entry string) {
	p.t.Helper()
	p.until(labelOf(label))
	ask[bool](p, fmt.Sprintf(`(() => {
		const list = %s.control;
		list.value = %q;
		return list.dispatchEvent(new Event("change", { bubbles: true }));
	})()`, labelOf(label), entry))
}

// Before a campaign goes out, somebody with an account decides on the page, and somebody
// without one by a link.
func TestApprovals(t *testing.T) {
	t.Parallel()
	var stranger atomic.Bool
	s := newSite(t, func(c *engine.Config) {
		c.PublicURL = "http://heddle.example.com"
		c.Authorize = func(r *http.Request) (string, engine.Role, error) {
			if stranger.Load() && r.Header.Get("Sec-Fetch-Mode") != "" {
				return "", 0, errors.New("you have no account")
			}
			return "ada", engine.RoleOperator, nil
		}
	})
	question := heddle.Approval{
		Title: "Send to <50,000> people?", Text: "The letter:\nDear customer,",
		Form: []heddle.Field{
			{Name: "people", Label: "How many people", Type: heddle.FieldNumber, Required: true, Value: "50000"},
			{Name: "when", Choices: []string{"now", "tonight"}, Required: true},
			{Name: "checked", Label: "I have read the letter", Type: heddle.FieldYesNo, Required: true},
		},
	}
	wf := heddle.NewWorkflow("spring campaign")
	first := wf.Add(question.Wait(24*time.Hour, heddle.JobOptions{Name: "boss"}))
	wf.Add(heddle.Approval{Title: "May it cost 200 €?"}.Wait(0, heddle.JobOptions{Name: "budget"})).After(first)
	r := s.submit(wf)

	p := open(t, s.url, "/approvals", wide)
	p.sees("Approvals", "Send to <50,000> people?", "spring campaign")
	p.settled()
	p.accessible()
	p.picture("approvals")
	p.click("Send to <50,000> people?")
	p.sees("Dear customer,", "How many people")
	p.settled()
	p.accessible()
	p.picture("approval")
	p.click("Approve")
	p.sees("has to be filled in")
	p.picks("when", "tonight")
	p.click("I have read the letter")
	p.click("Approve")
	p.sees("Approved")
	d, err := r.Decision(t.Context(), "boss")
	if err != nil || d.By != "ada" || d.Values["people"] != 50000. || d.Values["when"] != "tonight" || d.Values["checked"] != true {
		t.Errorf("decision: %+v, %v", d, err)
	}

	link, err := r.ApprovalLink(t.Context(), "budget", "grace")
	if err != nil {
		t.Fatal(err)
	}
	stranger.Store(true)
	q := open(t, s.url, strings.TrimPrefix(link, "http://heddle.example.com"), narrow)
	q.sees("May it cost 200 €?", "This link is for grace.")
	q.settled()
	q.accessible()
	q.picture("approval-link-narrow")
	q.click("Reject…")
	q.until(`document.activeElement.labels?.[0]?.innerText.startsWith("Why not?") === true`)
	q.click("Reject")
	q.sees("Say why")
	q.writes("Why not?", "too expensive")
	q.click("Reject")
	q.sees("rejected by grace: too expensive")
	s.ended(r, heddle.Failed)
}
