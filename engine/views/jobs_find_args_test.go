package views

import (
	"strings"
	"testing"
)

func TestArgumentsAreFoundByAFieldAsListsShowIt(t *testing.T) {
	for _, c := range []struct {
		text, args string
		want       bool
	}{
		{"customer: 33", `{"Customer":33}`, true},
		{"customer: 33", `{"Customer":33,"Reminder":true}`, true},
		{"customer: 33", `{"customer": "33"}`, true},
		{"customer: 33", `{"Customer":330}`, false},
		{"customer: 33", `{"Customer":33.5}`, false},
		{"customer: 33", `{"order":33}`, false},
		{"Customer:33", `{"customer":33}`, true},
		{"Customer:33", `{"customer":330}`, false},
		{"2fa: yes", `{"2fa":"yes"}`, true},
		{"links: a, https://b", `{"links":"a, https://b"}`, true},
		{"customer:", `{"customer":33}`, false},
		{"at: Jan 3, 12:30", `{"at":"Jan 3, 12:30"}`, true},
		{"https://a.example/b", `{"url":"https://a.example/b"}`, true},
		{"to: ann@", `{"to":"ann@example.com"}`, true},
		{"customer: 33, to: ann@", `{"to":"ann@example.com","customer":33}`, true},
		{"customer: 33, to: ann@", `{"to":"ann@example.com","customer":34}`, false},
		{"name: Doe, Ann", `{"name":"Doe, Ann"}`, true},
		{"to: ann@", `{"cc":"ann@example.com"}`, false},
		{"to: (a", `{"to":"(a)"}`, true},
		{"name: Zoë", `{"name":"Zo\u00eb"}`, true},
		{"Re: invoice", `{"subject":"re: invoice 7"}`, true},
	} {
		f := newArgsFilter(c.text)
		if got := f.matchesArgs([]byte(c.args)); got != c.want {
			t.Errorf("%q in %s: %v", c.text, c.args, got)
		}
		if c.want && !strings.Contains(strings.ToLower(c.args), f.argsHint) {
			t.Errorf("%q: Postgres would leave out %s, which lacks %q", c.text, c.args, f.argsHint)
		}
	}
}
