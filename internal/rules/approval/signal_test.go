package approval

import (
	"fmt"
	"strings"
	"testing"
)

var (
	paid     = Wait{Signal: "paid"}
	approver = Wait{IsApproval: true}
)

func value(body string) Answer     { return Answer{Body: []byte(body)} }
func rejection(body string) Answer { return Answer{IsRejection: true, Body: []byte(body)} }

func TestWhichSignalsAWaitAccepts(t *testing.T) {
	for name, c := range map[string]struct {
		wait    Wait
		signal  Signal
		want    Answer
		refusal string
	}{
		"its signal":                     {wait: paid, signal: Signal{Name: "paid", Value: []byte("1")}, want: value("1")},
		"a signal without a name":        {wait: paid, signal: Signal{Value: []byte("1")}, want: value("1")},
		"another signal":                 {wait: paid, signal: Signal{Name: "sent"}, refusal: `"paid", not for "sent"`},
		"a yes for a signal":             {wait: paid, signal: Signal{IsYes: true}, refusal: "not for a decision"},
		"a rejection of a signal":        {wait: paid, signal: Signal{Reject: "no", By: "ada"}, want: rejection("no")},
		"a yes":                          {wait: approver, signal: Signal{IsYes: true, Value: []byte("{}")}, want: value("{}")},
		"a no":                           {wait: approver, signal: Signal{Reject: "no", By: "ada"}, want: rejection("rejected by ada: no")},
		"a plain value for an approval":  {wait: approver, signal: Signal{Value: []byte("{}")}, refusal: "waits for a decision"},
		"a named signal for an approval": {wait: approver, signal: Signal{Name: "paid", Reject: "no"}, refusal: "waits for a decision"},
	} {
		got, err := c.wait.Accept(c.signal)
		if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) || got.IsRejection != c.want.IsRejection || string(got.Body) != string(c.want.Body) {
			t.Errorf("%s: got %+v and %v, want %+v and %q", name, got, err, c.want, c.refusal)
		}
	}
}

func TestWhichSecondAnswerIsARepeat(t *testing.T) {
	for name, c := range map[string]struct {
		wait          Wait
		first, second Answer
		want          bool
	}{
		"the same value":                     {paid, value("5"), value("5.0"), true},
		"already received a different value": {paid, value("5"), value("6"), false},
		"the same rejection":                 {paid, rejection("no"), rejection("no"), true},
		"another rejection":                  {paid, rejection("no"), rejection("never"), false},
		"a value after a rejection":          {paid, rejection("5"), value("5"), false},
		"the same yes, later":                {approver, value(`{"by":"ada","at":1}`), value(`{"by":"ada","at":2}`), true},
		"the yes of somebody else":           {approver, value(`{"by":"ada"}`), value(`{"by":"bob"}`), false},
	} {
		if got := c.wait.IsRepeat(c.first, c.second); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestAnswersAfterTheEndOfAWait(t *testing.T) {
	took := func(result string, runHasEnded bool) End {
		return End{Succeeded: true, Result: []byte(result), RunHasEnded: runHasEnded}
	}
	for name, c := range map[string]struct {
		wait                Wait
		end                 End
		late                Answer
		isRepeat, isRefused bool
	}{
		"the same value":                     {wait: paid, end: took("5", true), late: value("5"), isRepeat: true},
		"already received a different value": {wait: paid, end: took("5", false), late: value("6")},
		"another value after the run":        {wait: paid, end: took("5", true), late: value("6"), isRefused: true},
		"a second yes after the run":         {wait: approver, end: took(`{"by":"ada"}`, true), late: value(`{"by":"bob"}`)},
		"a rejection after a value":          {wait: paid, end: took("5", true), late: rejection("no")},
		"the same rejection":                 {wait: paid, end: End{Error: "no"}, late: rejection("no"), isRepeat: true},
		"a value after the time limit":       {wait: paid, end: End{Error: "late", RunHasEnded: true}, late: value("late")},
	} {
		if isRepeat, err := c.wait.AcceptLate(c.end, c.late); isRepeat != c.isRepeat || (err != nil) != c.isRefused {
			t.Errorf("%s: got %t and %v", name, isRepeat, err)
		}
	}
}
