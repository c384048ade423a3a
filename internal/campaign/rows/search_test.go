package rows

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
)

func TestASearchOmitsOnlyRowsThatCannotReachThePerson(t *testing.T) {
	cells := []string{
		"", "bob", "ann@example.com", "bob@example.com", "BOB@Example.com", " bob@example.com", "<bob@example.com>", `"bob"@example.com`, "bob@ example.com",
		"Bob <bob@example.com>", "mailto:b%6Fb@example.com", "'=bob@example.com", "bob@xn--mller-kva.de", "bob@müller.de", "boJ\u030c@example.com",
	}
	for recipients, wantsFilter := range map[string]bool{
		`"to": "${row.email}"`:                              true,
		`"to": "Reader <${row.email}>"`:                     true,
		`"to": ["${row.email|raw}"], "cc": "x@example.com"`: true,
		`"to": "${row.email|or \"\"}"`:                      true,
		`"to": "${row.email|or \"bob@example.com\"}"`:       false,
		`"to": "${row.email}@example.com"`:                  false,
		`"to": "${row.email}", "bcc": "bob@example.com"`:    false,
		`"to": "${row.email}", "cc": "${lookup.json.to}"`:   false,
		`"subject": "no recipient"`:                         false,
	} {
		m := MailingOf(&placeholder.Template{Args: []byte("{" + recipients + "}")})
		if got := m.ReachesOnlyByCells(KeySet(SearchKeys([]string{"bob@example.com"}))); got != wantsFilter {
			t.Errorf("ReachesOnlyByCells is %t for %s", got, recipients)
		}
		for _, who := range cells[2:] {
			keys := KeySet(SearchKeys([]string{Identity(who)}))
			for _, cell := range cells {
				row := Row{ID: "7", Cells: []string{cell}}
				isReached := slices.Contains(m.OfCells([]string{"email"}, row).Own, Identity(who))
				if isReached && m.ReachesOnlyByCells(keys) && !row.MayMatch(keys) {
					t.Errorf("with %s, the search for %q omits the row with %q", recipients, who, cell)
				}
			}
		}
	}
	keys := KeySet(SearchKeys([]string{"bob@example.com", "C-1", "42"}))
	for id, want := range map[string]bool{"Bob@example.com": true, "c-1": true, "0042": true, "ann@example.com": false, "420": false, "": false} {
		if got := (Row{ID: id, Cells: []string{id, "cy@example.com"}}).MayMatch(keys); got != want {
			t.Errorf("MayMatch is %t for the ID %q", got, id)
		}
	}
}
