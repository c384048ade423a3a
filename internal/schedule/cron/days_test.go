package cron

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// Each form with L, W or # agrees with a look at the list of a month's days, in all months of 28 years.
func TestMovingDays(t *testing.T) {
	forms := map[string]func(month []time.Time) []time.Time{}
	at := func(days []time.Time, i int) []time.Time {
		if i < 0 || i >= len(days) {
			return nil
		}
		return days[i : i+1]
	}
	nearest := func(month []time.Time, i int) []time.Time {
		if at(month, i) == nil {
			return nil
		}
		for _, step := range []int{0, -1, 1, -2, 2} {
			if day := at(month, i+step); day != nil && day[0].Weekday()%6 != 0 {
				return day
			}
		}
		return nil
	}
	for n := range 31 {
		forms[fmt.Sprintf("0 0 L-%d * *", n)] = func(m []time.Time) []time.Time { return at(m, len(m)-1-n) }
		forms[fmt.Sprintf("0 0 L-%dW * *", n)] = func(m []time.Time) []time.Time { return nearest(m, len(m)-1-n) }
		forms[fmt.Sprintf("0 0 %dW * *", n+1)] = func(m []time.Time) []time.Time { return nearest(m, n) }
	}
	for day := range 8 {
		all := func(m []time.Time) []time.Time {
			return slices.DeleteFunc(slices.Clone(m), func(d time.Time) bool { return int(d.Weekday()) != day%7 })
		}
		forms[fmt.Sprintf("0 0 * * %dL", day)] = func(m []time.Time) []time.Time { return at(all(m), len(all(m))-1) }
		for k := range 5 {
			forms[fmt.Sprintf("0 0 * * %d#%d", day, k+1)] = func(m []time.Time) []time.Time { return at(all(m), k) }
		}
	}
	first := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	months := make([][]time.Time, 28*12)
	for i := range months {
		for d := first.AddDate(0, i, 0); d.Before(first.AddDate(0, i+1, 0)); d = d.AddDate(0, 0, 1) {
			months[i] = append(months[i], d)
		}
	}
	for expr, model := range forms {
		s, got, count := mustParse(t, expr), first.Add(-time.Second), 0
		for _, month := range months {
			for _, want := range model(month) {
				got, count = s.Next(time.UTC, first, got), count+1
				if !got.Equal(want) {
					t.Fatalf("%q: %s, want %s", expr, got, want)
				}
			}
		}
		if n := s.Count(time.UTC, first, first.Add(-time.Second), got); n != count {
			t.Errorf("%q: counted %d times, want %d", expr, n, count)
		}
	}
}

func TestWarning(t *testing.T) {
	const want = `"1 9 1-7 * 1" sets both day fields, so either the day of the month or the weekday is enough to match: it runs at 09:01 on the 1st to 7th and on every Monday; to run only on days that match both, write "1 9 1-7 * +1"`
	if got := Warning("1 9 1-7 * 1"); got != want {
		t.Errorf("got %s", got)
	}
	for _, expr := range []string{
		"1 9 1-7 * +1", "0 0 L * *", "0 22-2 * * *", "0 0 * * mon#1",
		"0 9 */2 jul wed", "0 9 ? * fri-sun", "0 9 * * 7-1", "@daily", "@every 1h", "nonsense",
	} {
		if Warning(expr) != "" {
			t.Errorf("%q: warning %q", expr, Warning(expr))
		}
	}
}
