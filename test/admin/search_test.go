package admin

import (
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestAllSearchesAgree(t *testing.T) {
	t.Parallel()
	s := newRepairSite(t)
	run := s.submit(digest("ann", "broken bob"))
	s.ended(run, heddle.Failed)
	p := open(t, s.url, "/", laptop)
	for _, c := range []struct{ text, want string }{
		{"broken bob", "broken bob"},     // in the arguments
		{"Broken Bob", "broken bob"},     // in another case
		{"server is down", "broken bob"}, // in the error
		{"ann@example.com", "If jobs store only an ID"},
	} {
		p.looksFor(c.text)
		p.sees("Results for "+c.text, c.want)

		p.visit("/workflows/" + run.ID() + "?view=table")
		p.sees("ann")
		p.press(`input[aria-label^="Argument or error"]`)
		p.types(c.text + enter)
		p.until(`((list) => !list.includes("send to ann") && list.includes("` + c.want + `"))(document.querySelector(".wf-list").innerText)`)

		p.visit("/workflows/" + run.ID())
		p.press(".wf-find input")
		p.types(c.text)
		p.until(`document.querySelector(".wf-find").innerText.includes("` + c.want + `")`)
	}

	p.visit("/workflows?search=" + run.ID()[28:])
	p.row("'Runs'", "digest", "failed")
}
