// Package when reads and writes times as people do at a command line.
package when

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var days = regexp.MustCompile(`^(\d{1,5})d`)

// Duration reads 90s, 1h30m, 3d or 1d12h. A day has 24 hours.
func Duration(text string) (time.Duration, error) {
	rest, d := text, time.Duration(0)
	if m := days.FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[1])
		rest, d = text[len(m[0]):], time.Duration(n)*24*time.Hour
	}
	if rest != "" || d == 0 && text != "0d" {
		more, err := time.ParseDuration(rest)
		if err != nil || more < 0 || strings.ContainsAny(rest, "+-") {
			return 0, fmt.Errorf("%q is not a duration such as 90s, 1h30m or 3d", text)
		}
		d += more
	}
	if d < 0 {
		return 0, fmt.Errorf("%q is longer than 290 years", text)
	}
	return d, nil
}

// layouts of times, in the local zone unless they name one.
var layouts = []string{
	"2006-01-02", "2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02 15:04:05",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04:05Z07:00",
}

// Past reads a time: 2026-12-18, 2026-12-18T14:00, 14:00 of today, or how long ago, as in 3d.
func Past(text string, now time.Time) (time.Time, error) { return read(text, now, false) }

// Future is Past, but 3d is in three days, and 14:00 is the next such time.
func Future(text string, now time.Time) (time.Time, error) { return read(text, now, true) }

func read(text string, now time.Time, future bool) (time.Time, error) {
	for _, layout := range layouts {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	if at, ok := timeOfDay(text, now); ok {
		if future && HasPassed(at, now) {
			at, _ = timeOfDay(text, now.AddDate(0, 0, 1))
		}
		return at, nil
	}
	d, err := Duration(text)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a time such as 2026-12-18, 2026-12-18T14:00, 14:00 or 3d", text)
	}
	if future {
		return now.Add(d), nil
	}
	return now.Add(-d), nil
}

var offset = regexp.MustCompile(`(Z|[+-]\d\d:\d\d)$`)

// HasOffset reports whether a time means the same instant in every zone.
func HasOffset(text string) bool { return offset.MatchString(text) }

// timeOfDay reads a time such as 14:00 on the day of another time.
func timeOfDay(text string, on time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04", "15:04:05"} {
		if at, err := time.Parse(layout, text); err == nil {
			year, month, day := on.Date()
			return time.Date(year, month, day, at.Hour(), at.Minute(), at.Second(), 0, on.Location()), true
		}
	}
	return time.Time{}, false
}

// HasPassed reports whether a time was a minute ago or more. Whoever types 14:00 at 14:00:20 means now.
func HasPassed(at, now time.Time) bool { return now.Sub(at) >= time.Minute }

// Surprise says what Future makes of a time of day, if its writer may have meant something else: today, or a
// duration as in 1:30. For all other texts it is empty.
func Surprise(text string, now time.Time) string {
	today, ok := timeOfDay(text, now)
	if !ok {
		return ""
	}
	next, _ := Future(text, now) // it is a time of day
	switch {
	case today.Hour() < 6:
		return fmt.Sprintf("%s is a time of day, and means %s; for a duration, write %dh%dm", text, Show(next, now), today.Hour(), today.Minute())
	case !next.Equal(today):
		return fmt.Sprintf("%s has passed today, so it means %s", text, Show(next, now))
	}
	return ""
}

// Show writes a time as people read it, in the zone of now and with the year only if it is another one.
func Show(at, now time.Time) string {
	at = at.In(now.Location())
	layout := "Mon 2 Jan"
	if at.Year() != now.Year() {
		layout += " 2006"
	}
	if at.Second() != 0 {
		return at.Format(layout + " 15:04:05")
	}
	return at.Format(layout + " 15:04")
}

// Span writes a duration in its largest unit, or two of them where one says too little: 0.3 s,
// 45 s, 3 m 20 s, 5 h, 2 d 4 h.
func Span(d time.Duration) string {
	if d < 10*time.Second {
		return strings.TrimSuffix(strconv.FormatFloat(d.Seconds(), 'f', 1, 64), ".0") + " s"
	}
	d = d.Round(time.Second)
	units := []struct {
		name string
		size time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}, {"s", time.Second}}
	for i, u := range units {
		if d < u.size {
			continue
		}
		text := fmt.Sprintf("%d %s", d/u.size, u.name)
		if i+1 < len(units) && d/u.size < 10 {
			if more := d % u.size / units[i+1].size; more > 0 {
				text += fmt.Sprintf(" %d %s", more, units[i+1].name)
			}
		}
		return text
	}
	return "0 s"
}

// Ago writes how long ago a time was, or how far away it is.
func Ago(at, now time.Time) string {
	if at.After(now) {
		return "in " + Span(at.Sub(now).Truncate(time.Second))
	}
	return Span(now.Sub(at).Truncate(time.Second)) + " ago"
}
