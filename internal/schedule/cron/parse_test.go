package cron

import (
	"strings"
	"testing"
	"time"
)

func TestForms(t *testing.T) {
	from := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC) // a Friday
	for _, c := range []struct{ expr, want string }{
		{"0 9 * * 1-5", "Mon 21 Dec 09:00:00, Tue 22 Dec 09:00:00"},
		{"0 9 * * mon-FRI", "Mon 21 Dec 09:00:00, Tue 22 Dec 09:00:00"},
		{"0 9 * * 7", "Sun 20 Dec 09:00:00, Sun 27 Dec 09:00:00"},
		{"0 9 * * 5-7", "Sat 19 Dec 09:00:00, Sun 20 Dec 09:00:00"},
		{"0 9 * * fri-sun", "Sat 19 Dec 09:00:00, Sun 20 Dec 09:00:00"},
		{"0 9 * * 7-1", "Sun 20 Dec 09:00:00, Mon 21 Dec 09:00:00"},
		{"0 9 * * 1-7/2", "Sun 20 Dec 09:00:00, Mon 21 Dec 09:00:00"},
		{"0 9 13 * 5", "Fri 25 Dec 09:00:00, Fri 1 Jan 09:00:00"},
		{"0 9 */2 * 1", "Mon 21 Dec 09:00:00, Mon 11 Jan 09:00:00"},
		{"0 0 */100,1-7 * MON", "Mon 4 Jan 00:00:00, Mon 1 Feb 00:00:00"},
		{"0 9 ? * 1", "Mon 21 Dec 09:00:00, Mon 28 Dec 09:00:00"},
		{"0 9 13 * 0-6", "Sat 19 Dec 09:00:00, Sun 20 Dec 09:00:00"},
		{"\t0  9\t* * * ", "Sat 19 Dec 09:00:00, Sun 20 Dec 09:00:00"},
		{"*/15 * * * * *", "Fri 18 Dec 12:00:15, Fri 18 Dec 12:00:30"},
		{"5/20 * * * *", "Fri 18 Dec 12:05:00, Fri 18 Dec 12:25:00"},
		{"*/60 * * * *", "Fri 18 Dec 13:00:00, Fri 18 Dec 14:00:00"},
		{"0 0 29 2 *", "Tue 29 Feb 00:00:00, Sun 29 Feb 00:00:00"},
		{"0 0 29 2 */6", "Sun 29 Feb 00:00:00, Sat 29 Feb 00:00:00"},
		{"0 23-3/2 * * *", "Fri 18 Dec 23:00:00, Sat 19 Dec 01:00:00"},
		{"0 9 * * sat-mon/2", "Sat 19 Dec 09:00:00, Mon 21 Dec 09:00:00"},
		{"0 9 1 nov-feb *", "Fri 1 Jan 09:00:00, Mon 1 Feb 09:00:00"},
		{"0 9 1 jun-jul wed-wed", "Tue 1 Jun 09:00:00, Wed 2 Jun 09:00:00"},
		{"0 9 30-3/2 * *", "Wed 30 Dec 09:00:00, Fri 1 Jan 09:00:00"},
		{"0 9 L * *", "Thu 31 Dec 09:00:00, Sun 31 Jan 09:00:00"},
		{"0 9 15,l-1 * *", "Wed 30 Dec 09:00:00, Fri 15 Jan 09:00:00"},
		{"0 9 LW * *", "Thu 31 Dec 09:00:00, Fri 29 Jan 09:00:00"},
		{"0 9 1W 5 *", "Mon 3 May 09:00:00, Mon 1 May 09:00:00"},
		{"0 9 * * MON#1", "Mon 4 Jan 09:00:00, Mon 1 Feb 09:00:00"},
		{"0 9 * * 5L", "Fri 25 Dec 09:00:00, Fri 29 Jan 09:00:00"},
		{"0 9 13 * +fri", "Fri 13 Aug 09:00:00, Fri 13 Oct 09:00:00"},
		{"0 9 L * mon#1", "Thu 31 Dec 09:00:00, Mon 4 Jan 09:00:00"},
		{"@daily", "Sat 19 Dec 00:00:00, Sun 20 Dec 00:00:00"},
		{"@Weekly", "Sun 20 Dec 00:00:00, Sun 27 Dec 00:00:00"},
		{"@every 90s", "Fri 18 Dec 12:01:30, Fri 18 Dec 12:03:00"},
		{"@EVERY 1h30m", "Fri 18 Dec 13:30:00, Fri 18 Dec 15:00:00"},
	} {
		s := mustParse(t, c.expr)
		first := s.Next(time.UTC, from, from)
		const layout = "Mon 2 Jan 15:04:05"
		if got := first.Format(layout) + ", " + s.Next(time.UTC, from, first).Format(layout); got != c.want {
			t.Errorf("%q: %s, want %s", c.expr, got, c.want)
		}
	}
}

func TestRefused(t *testing.T) {
	const days = "write L for the last day, L-2 for two days before it, 15W for the weekday nearest to the 15th, or LW for the last weekday; \"#\" is valid only in the day-of-week field"
	const weekdays = "write mon#1 for the first Monday of the month, or friL for the last Friday; \"W\", and \"L\" without a weekday, are valid only in the day-of-month field"
	for _, c := range []struct{ expr, want string }{
		{"*/90 * * * *", `minute "*/90": with a step of 90, the schedule would run once in each hour, because the step exceeds the range of the field; use @every 90m instead`},
		{"0 */36 * * *", `hour "*/36": with a step of 36, the schedule would run once in each day, because the step exceeds the range of the field; use @every 36h instead`},
		{"0 0 */40 * *", `day of month "*/40": with a step of 40, the schedule would run once in each month, because the step exceeds the range of the field; use @every with a number of hours instead`},
		{"0 0 L-31 * *", `day of month "L-31": no month has a day 31 days before its last one; write L-30 at most`},
		{"0 0 1-5W * *", `day of month "1-5W": ` + days},
		{"0 0 32W * *", `day of month "32W": ` + days},
		{"0 0 2#1 * *", `day of month "2#1": ` + days},
		{"0 9 * * L", `day of week "L": ` + weekdays},
		{"0 9 * * 8L", `day of week "8L": ` + weekdays},
		{"0 9 * * mon#6", `day of week "mon#6": the number after # must be from 1 to 5; for the last such weekday of the month, write monL`},
		{"0 L * * *", `hour "L": the characters L, W and # are only for the day of the month and the day of the week`},
		{"0 0 L-30 2 *", `"0 0 L-30 2 *" would never run: there is no such day`},
		{"0 0 8 * +mon#1", `"0 0 8 * +mon#1" would never run: there is no such day`},
		{"H/15 * * * *", `minute "H/15": the letter H is not supported; set the schedule's jitter instead`},
		{"0 0 31 2 *", `"0 0 31 2 *" would never run: there is no such day`},
		{"0 0 31 4,6,9,11 *", `"0 0 31 4,6,9,11 *" would never run: there is no such day`},
		{"60 * * * *", `minute "60": write numbers from 0 to 59, with lists, ranges and steps as in 1,5-10 or */20`},
		{"-1 * * * *", `minute "-1": write numbers from 0 to 59, with lists, ranges and steps as in 1,5-10 or */20`},
		{"0 9 0 * *", `day of month "0": write numbers from 1 to 31, with lists, ranges and steps as in 1,5-10 or */20`},
		{"0 9 * 13 *", `month "13": write numbers from 1 to 12 or names, as in jan,jun-aug`},
		{"0 9 * * monday", `day of week "monday": write numbers from 0 to 7 or names, as in mon-fri`},
		{"0 9 * * 8", `day of week "8": write numbers from 0 to 7 or names, as in mon-fri`},
		{"*/0 * * * *", `minute "*/0": a step must be 1 or more`},
		{", * * * *", `minute ",": an item of the list is empty; remove the comma`},
		{"0 9 * *", `"0 9 * *" has 4 fields, not 5 (minute, hour, day, month, weekday), or 6 with seconds first`},
		{"0 0 9 * * ? 2026", `"0 0 9 * * ? 2026" has 7 fields, and a year is not supported; write 5 fields, or 6 with seconds first`},
		{" ", `the expression is empty; write five fields such as 30 2 * * *, or @daily`},
		{"@reboot", `@reboot is not supported; have your program submit the job when it starts`},
		{"@fortnightly", `"@fortnightly" is not one of @hourly, @daily, @weekly, @monthly, @yearly and @every 90s`},
		{"@daily 5", `@daily takes no arguments; remove "5"`},
		{"@every", `@every needs one duration, such as 90s or 1h30m`},
		{"@every 1d", `@every: "1d" is not a duration such as 90s, 15m or 24h`},
		{"@every -5m", `@every: "-5m" is not a whole number of seconds (at least 1s)`},
		{"@every 1500ms", `@every: "1500ms" is not a whole number of seconds (at least 1s)`},
		{"CRON_TZ=UTC 0 9 * * *", `"CRON_TZ=UTC" does not belong in the expression; set the schedule's zone instead`},
		{"tz=UTC", `"tz=UTC" does not belong in the expression; set the schedule's zone instead`},
		{strings.Repeat("1,", 400) + "1 * * * *", `the expression has 809 characters; the limit is 600`},
	} {
		if _, err := Parse(c.expr); err == nil || err.Error() != c.want {
			t.Errorf("%q:\n got %v\nwant %s", c.expr, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, expr := range []string{
		"* * * * *", "@every 1s", "1-7/2 * ? jan sun", "0 0 29 2 */6", "TZ=", "0 0 1 1 mon-7/9223372036854775807,1",
		"0 9 * * fri-mon", "*/15,3 1,2 */2 * 1", "@every 2562047h", "5/20 * * * * 7-1", "0 0 L-3W,15 * +friL", "0 22-2/3 * * 1#5,2",
	} {
		f.Add(expr)
	}
	now := time.Unix(1_790_000_000, 0)
	f.Fuzz(func(t *testing.T, expr string) {
		s, err := Parse(expr)
		if err != nil {
			return
		}
		if at := s.Next(time.UTC, time.Unix(0, 0), now); !at.After(now) || s.Moved(time.UTC, at) {
			t.Errorf("%q next %s", expr, at)
		}
		if s.Words() == "" {
			t.Errorf("%q has no words", expr)
		}
	})
}
