package cron

import (
	"math/rand"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

func TestWords(t *testing.T) {
	for _, c := range []struct{ expr, want string }{
		{"* * * * * *", "every second"},
		{"*/15 * * * * *", "every 15 seconds"},
		{"* * * * *", "every minute"},
		{"*/15 * * * *", "every 15 minutes"},
		{"5/10 * * * *", "every 10 minutes from 00:05"},
		{"@hourly", "every hour"},
		{"30 * * * *", "every hour at minute 30"},
		{"0 */2 * * *", "every 2 hours"},
		{"30 1/2 * * *", "every 2 hours from 01:30"},
		{"0 */5 * * *", "every 5 hours from 00:00 to 20:00"},
		{"0 9-17 * * 1-5", "every hour from 09:00 to 17:00 on weekdays"},
		{"*/15 9-17 * * *", "every 15 minutes from 09:00 to 17:45"},
		{"* 9 * * *", "every minute from 09:00 to 09:59"},
		{"*/7 * * * *", "at minutes 0, 7, 14 … 56 of every hour"},
		{"0,5 * * * *", "at minutes 0 and 5 of every hour"},
		{"* 9,12 * * *", "every minute of hours 9 and 12"},
		{"3,17,44-50 1-5,8,20 * * *", "at minutes 3, 17 and 44 to 50 of hours 1 to 5, 8 and 20"},
		{"*/20 5,10 9,12 * * *", "at seconds 0, 20 and 40 of minutes 5 and 10 of hours 9 and 12"},
		{"* */2 * * * *", "every second of minutes 0, 2, 4 … 58 of every hour"},

		{"@daily", "every day at 00:00"},
		{"30 2 * * 1-5", "every weekday at 02:30"},
		{"30 0 9 * * *", "every day at 09:00:30"},
		{"0 9,12,15 * * 1,3,5", "every Monday, Wednesday and Friday at 09:00, 12:00 and 15:00"},
		{"0 9 * * 6,0", "every Saturday and Sunday at 09:00"},
		{"0 9 * * 1-6", "at 09:00 on Mondays to Saturdays"},
		{"0 9 * 6-8 *", "every day at 09:00 from June to August"},
		{"0 9 * 1,6 1-5", "every weekday at 09:00 in January and June"},

		{"0 9 L * *", "at 09:00 on the last day of the month"},
		{"0 9 15,L-2 2 *", "at 09:00 on the 15th and the 3rd to last day of February"},
		{"0 9 1W,LW * *", "at 09:00 on the first weekday and the last weekday of the month"},
		{"0 9 15W * *", "at 09:00 on the weekday nearest to the 15th of the month"},
		{"0 9 L-1W * *", "at 09:00 on the weekday nearest to the 2nd to last day of the month"},
		{"0 9 * * mon#1,friL", "at 09:00 on the first Monday and the last Friday of the month"},
		{"0 9 L * fri", "at 09:00 on the last day and every Friday of the month"},
		{"0 9 L * +fri,sat", "at 09:00 on the last day of the month if that is a Friday or a Saturday"},
		{"0 9 13 * +fri", "at 09:00 on Fridays that fall on the 13th"},
		{"@monthly", "at 00:00 on the 1st of the month"},
		{"@yearly", "at 00:00 on the 1st of January"},
		{"0 9 1,15 * *", "at 09:00 on the 1st and 15th of the month"},
		{"0 9 2-12,22,23 * *", "at 09:00 on the 2nd to 12th, 22nd and 23rd of the month"},
		{"0 0 1 */3 *", "at 00:00 on the 1st of January, April, July and October"},
		{"0 0 1 6-8 *", "at 00:00 on the 1st of each month from June to August"},
		{"0 9 2/2 * *", "at 09:00 on even days of the month"},
		{"0 */6 1,15 * *", "every 6 hours on the 1st and 15th of the month"},

		{"0 9 13 * 5", "at 09:00 on the 13th and on every Friday"},
		{"0 9 13 * 1-5", "at 09:00 on the 13th and on every weekday"},
		{"0 9 1,15 3 1", "at 09:00 on the 1st and 15th and on every Monday in March"},
		{"0 9 */2 * 1", "at 09:00 on Mondays on odd days"},
		{"0 0 */100,1-7 * MON", "at 00:00 on Mondays that fall on the 1st to 7th"},

		{"@every 1s", "every second"},
		{"@every 90s", "every 90 seconds"},
		{"@every 1h30m", "every 90 minutes"},
		{"@every 24h", "every 24 hours"},
		{"@every 2h1m5s", "every 2 hours, 1 minute and 5 seconds"},
	} {
		if got := mustParse(t, c.expr).Words(); got != c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.expr, got, c.want)
		}
	}
}

// Expressions have the same words exactly if their fields have the same values.
func TestWordsTellExpressionsApart(t *testing.T) {
	r := rand.New(rand.NewSource(1))
	seen := map[string]Spec{}
	for range rounds.Of(4000, 20000) {
		m := randomExpression(r)
		if r.Intn(4) > 0 { // most people name one minute and all months
			m.text[0], m.text[3] = "0", "*"
		}
		text := strings.Join(m.text[:], " ")
		if r.Intn(4) == 0 {
			text = []string{"*", "30", "*/20", "1,2,3"}[r.Intn(4)] + " " + text
		}
		s, err := Parse(text)
		if err != nil {
			continue
		}
		words := s.Words()
		if other, ok := seen[words]; words == "" || ok && other != s {
			t.Fatalf("%q is %q, as is %+v", text, words, other)
		}
		seen[words] = s
	}
	for _, same := range [][2]string{
		{"0 9 * * 1-5", "0  9 ? jan-dec FRI,mon-thu"}, {"@daily", "0 0 0 * * *"}, {"0 9 13 * 0-6", "0 9 * * *"}, {"*/30 * 1 * *", "0,30 0-23 1 * ?"},
	} {
		if a, b := mustParse(t, same[0]), mustParse(t, same[1]); a != b || a.Words() != b.Words() {
			t.Errorf("%q: %s, %q: %s", same[0], a.Words(), same[1], b.Words())
		}
	}
}
