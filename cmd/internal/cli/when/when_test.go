package when

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"90s": 90 * time.Second, "1h30m": 90 * time.Minute, "3d": 72 * time.Hour, "1d12h": 36 * time.Hour, "0": 0, "0d": 0, "1.5h": 90 * time.Minute,
	} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%s: %s, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "3", "-3d", "3d-1h", "1d+1h", "soon", "3 d", "999999d", "99999d9999999h"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q is %s", text, got)
		}
	}
}

func TestTimes(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	now := time.Date(2026, 12, 18, 14, 30, 5, 0, zone)
	for text, want := range map[string]time.Time{
		"2026-12-01":                time.Date(2026, 12, 1, 0, 0, 0, 0, zone),
		"2026-12-01T09:15":          time.Date(2026, 12, 1, 9, 15, 0, 0, zone),
		"2026-12-01 09:15:30":       time.Date(2026, 12, 1, 9, 15, 30, 0, zone),
		"2026-12-01T09:15Z":         time.Date(2026, 12, 1, 9, 15, 0, 0, time.UTC),
		"2026-12-01T09:15:00-05:00": time.Date(2026, 12, 1, 14, 15, 0, 0, time.UTC),
		"14:00":                     time.Date(2026, 12, 18, 14, 0, 0, 0, zone),
		"1d30m":                     time.Date(2026, 12, 17, 14, 0, 5, 0, zone),
	} {
		if got, err := Past(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%s: %s, %v", text, got, err)
		}
	}
	if got, err := Future("2h", now); err != nil || !got.Equal(now.Add(2*time.Hour)) {
		t.Errorf("in 2h: %s, %v", got, err)
	}
	for _, text := range []string{"", "yesterday", "18.12.2026", "25:00", "2026-13-01"} {
		if got, err := Past(text, now); err == nil {
			t.Errorf("%q is %s", text, got)
		}
	}
}

func TestShow(t *testing.T) {
	now := time.Date(2026, 12, 18, 14, 30, 0, 0, time.UTC)
	for _, c := range []struct {
		at        time.Time
		want, ago string
	}{
		{now.Add(-time.Hour), "Fri 18 Dec 13:30", "1 h ago"},
		{now.Add(20*24*time.Hour + time.Second), "Thu 7 Jan 2027 14:30:01", "in 20 d"},
		{now.Add(1500 * time.Millisecond), "Fri 18 Dec 14:30:01", "in 1 s"},
		{now, "Fri 18 Dec 14:30", "0 s ago"},
	} {
		if got, ago := Show(c.at, now), Ago(c.at, now); got != c.want || ago != c.ago {
			t.Errorf("%s, %s; want %s, %s", got, ago, c.want, c.ago)
		}
	}
	for d, want := range map[time.Duration]string{
		0: "0 s", 300 * time.Millisecond: "0.3 s", 2 * time.Second: "2 s", 45 * time.Second: "45 s", 200 * time.Second: "3 m 20 s",
		59*time.Minute + 59*time.Second: "59 m", 52 * time.Hour: "2 d 4 h", 400 * 24 * time.Hour: "400 d",
	} {
		if got := Span(d); got != want {
			t.Errorf("%s: %s, want %s", d, got, want)
		}
	}
}

func TestFutureTakesTheNextTimeOfDay(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	evening := time.Date(2027, 3, 27, 20, 0, 20, 0, berlin) // the clocks change in this night
	for text, want := range map[string]string{"09:00": "Sun 28 Mar 09:00", "20:00": "Sat 27 Mar 20:00", "21:00": "Sat 27 Mar 21:00", "2027-03-01": "Mon 1 Mar 00:00"} {
		if got, err := Future(text, evening); err != nil || Show(got, evening) != want {
			t.Errorf("%s is %s, want %s: %v", text, got, want, err)
		}
	}
}
