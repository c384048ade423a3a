package cron

import (
	"strings"
	"testing"
	"time"
)

func mustParse(t testing.TB, expr string) Spec {
	t.Helper()
	s, err := Parse(expr)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustZone(t testing.TB, name string) *time.Location {
	t.Helper()
	zone, err := Zone(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

// onDay lists the fire times of a day, whose midnight may not exist. A star marks the moved ones.
func onDay(t *testing.T, expr, name, date string) []string {
	s, zone := mustParse(t, expr), mustZone(t, name)
	noon, err := time.ParseInLocation("2006-01-02 15", date+" 12", zone)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for at := noon.Add(-16 * time.Hour); at.Before(noon.Add(16 * time.Hour)); {
		at = s.Next(zone, time.Time{}, at)
		if at.Day() == noon.Day() {
			text := at.Format("15:04-07")
			if s.Moved(zone, at) {
				text += "*"
			}
			got = append(got, text)
		}
	}
	return got
}

func TestChangeOfClocks(t *testing.T) {
	for _, c := range []struct{ zone, date, expr, want string }{
		{"Europe/Berlin", "2026-03-29", "30 2 * * *", "03:00+02*"},
		{"Europe/Berlin", "2026-03-29", "*/15 2 * * *", "03:00+02*"},
		{"Europe/Berlin", "2026-03-29", "0 0-4 * * *", "00:00+01 01:00+01 03:00+02 04:00+02"},
		{"Europe/Berlin", "2026-03-29", "30 0-4 * * *", "00:30+01 01:30+01 03:00+02* 03:30+02 04:30+02"},
		{"Europe/Berlin", "2026-10-25", "30 2 * * *", "02:30+02"},
		{"Europe/Berlin", "2026-10-25", "*/30 2 * * *", "02:00+02 02:30+02"},
		{"Europe/Berlin", "2026-10-25", "0 2,3 * * *", "02:00+02 03:00+01"},
		{"America/Havana", "2026-03-08", "@daily", "01:00-04*"},
		{"America/Havana", "2026-03-08", "0 */12 * * *", "01:00-04* 12:00-04"},
		{"America/Sao_Paulo", "2017-10-15", "0 0 * * *", "01:00-02*"},
		{"Australia/Lord_Howe", "2026-10-04", "15 2 * * *", "02:30+11*"},
		{"Australia/Lord_Howe", "2026-04-05", "45 1 * * *", "01:45+11"},
		{"Pacific/Apia", "2011-12-31", "0 9 * * *", "00:00+14* 09:00+14"},
	} {
		if got := strings.Join(onDay(t, c.expr, c.zone, c.date), " "); got != c.want {
			t.Errorf("%s %s %q: %s, want %s", c.zone, c.date, c.expr, got, c.want)
		}
	}
	for _, c := range []struct {
		expr       string
		gap, twice int
	}{{"0 * * * *", 23, 25}, {"30 * * * *", 23, 25}, {"*/5 * * * *", 276, 300}, {"0 0-23 * * *", 23, 25}, {"0 */2 * * *", 12, 12}} {
		gap, twice := len(onDay(t, c.expr, "Europe/Berlin", "2026-03-29")), len(onDay(t, c.expr, "Europe/Berlin", "2026-10-25"))
		if gap != c.gap || twice != c.twice {
			t.Errorf("%q: %d and %d times, want %d and %d", c.expr, gap, twice, c.gap, c.twice)
		}
	}
}

func TestEvery(t *testing.T) {
	s := mustParse(t, "@every 90s")
	start := time.Date(2026, 3, 1, 12, 0, 5, 7e8, time.UTC)
	at := func(seconds int) time.Time {
		return start.Truncate(time.Second).Add(time.Duration(seconds) * time.Second)
	}
	for _, c := range []struct{ after, want time.Time }{
		{at(-1000), at(0)}, {at(-1), at(0)}, {at(0), at(90)}, {start, at(90)}, {at(89), at(90)}, {at(90), at(180)}, {at(90e6 + 1), at(90e6 + 90)},
	} {
		if got := s.Next(time.UTC, start, c.after); !got.Equal(c.want) || s.Moved(time.UTC, got) {
			t.Errorf("after %s: %s, want %s", c.after, got, c.want)
		}
	}
	if got, ok := s.Last(time.UTC, start, start, at(1e6)); !ok || !got.Equal(at(int(1e6)/90*90)) {
		t.Errorf("last: %s", got)
	}
	// A start that was never set is far away, not a trap.
	if got := s.Next(time.UTC, time.Time{}, start); got.Sub(start) <= 0 || got.Sub(start) > 90*time.Second {
		t.Errorf("without a start: %s", got)
	}
}

func TestLast(t *testing.T) {
	s, from := mustParse(t, "0 9 * * 1"), time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC) // a Monday
	for _, c := range []struct{ after, until, want time.Duration }{
		{0, time.Hour, -1}, {0, 7*24*time.Hour - 1, -1}, {-1, 0, 0}, {-1, 1, 0}, {0, 7 * 24 * time.Hour, 7 * 24 * time.Hour}, {0, 100 * 24 * time.Hour, 98 * 24 * time.Hour}, {time.Hour, 0, -1},
	} {
		got, ok := s.Last(time.UTC, from, from.Add(c.after), from.Add(c.until))
		if ok != (c.want >= 0) || ok && !got.Equal(from.Add(c.want)) {
			t.Errorf("in (%s, %s]: %s, %v", c.after, c.until, got, ok)
		}
	}
}

func BenchmarkNext(b *testing.B) {
	zone := mustZone(b, "Europe/Berlin")
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, expr := range []string{"* * * * *", "30 2 * * *", "0 9 * * 1-5", "0 0 1 1 *", "0 0 29 2 *"} {
		s := mustParse(b, expr)
		b.Run(expr, func(b *testing.B) {
			for b.Loop() {
				s.Next(zone, at, at)
			}
		})
	}
	s := mustParse(b, "* * * * *")
	b.Run("last of a week", func(b *testing.B) {
		for b.Loop() {
			s.Last(zone, at, at, at.AddDate(0, 0, 7))
		}
	})
}
