// Package cron says when a cron expression fires: a pure function of the expression, a time
// zone and an instant. The parser of github.com/robfig/cron/v3 reads the usual forms; L, W, # and
// ranges that wrap are read here. Its Next is not used, as it loses and repeats times when the
// clocks change.
//
// An expression for every hour of the day follows the clock: what a change of clocks leaves out
// does not happen, and what it repeats happens twice. Any other expression names hours, and each
// time it names happens once a day: at the first instant after the gap if there is no such time,
// and in the first pass if there are two. Times that fall on the same instant are one.
package cron

import (
	"fmt"
	"strings"
	"time"
)

// Spec is a parsed expression. Specs that are equal fire at the same times.
type Spec struct {
	second, minute, hour, day, month, weekday set

	moving moving

	either bool          // one of the two day fields is enough
	every  time.Duration // of @every; the fields are then empty
}

// Warning says what an expression may mean to somebody who comes from another program; "": nothing else.
func Warning(expr string) string {
	s, err := Parse(expr)
	if err != nil || s.every > 0 {
		return ""
	}
	text, _ := fieldsOf(expr) // as Parse has
	if warning := dialectWarning(expr, s); warning != "" {
		return warning
	}
	if star(text[3]) || star(text[5]) || text[5][0] == both {
		return ""
	}
	written := strings.Fields(expr)
	written[len(written)-1] = string(both) + text[5]
	return fmt.Sprintf("%q sets both day fields, so either the day of the month or the weekday is enough to match: it runs %s; to run only on days that match both, write %q", expr, s.Words(), strings.Join(written, " "))
}

// both stands before the day of the week if a day must match the day of the month, too.
const both = '+'

// longest is the length of an expression that names each value of each field.
const longest = 600

var descriptors = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// Parse reads an expression. Its errors say what to write instead.
func Parse(expr string) (Spec, error) {
	if text := strings.Fields(expr); len(expr) <= longest && len(text) > 0 && strings.EqualFold(text[0], "@every") {
		return parseEvery(text[1:])
	}
	text, err := fieldsOf(expr)
	if err != nil {
		return Spec{}, err
	}
	return parseFields(expr, text)
}

// fieldsOf returns the six fields of an expression other than @every.
func fieldsOf(expr string) (none [6]string, err error) {
	if len(expr) > longest {
		return none, fmt.Errorf("the expression has %d characters; the limit is %d", len(expr), longest)
	}
	text := strings.Fields(expr)
	if len(text) == 0 {
		return none, fmt.Errorf("the expression is empty; write five fields such as 30 2 * * *, or @daily")
	}
	if up := strings.ToUpper(text[0]); strings.HasPrefix(up, "CRON_TZ=") || strings.HasPrefix(up, "TZ=") {
		return none, fmt.Errorf("%q does not belong in the expression; set the schedule's zone instead", text[0])
	}
	if text[0][0] == '@' {
		name := strings.ToLower(text[0])
		switch fields := descriptors[name]; {
		case name == "@reboot":
			return none, fmt.Errorf("@reboot is not supported; have your program submit the job when it starts")
		case fields == "":
			return none, fmt.Errorf("%q is not one of @hourly, @daily, @weekly, @monthly, @yearly and @every 90s", text[0])
		case len(text) > 1:
			return none, fmt.Errorf("%s takes no arguments; remove %q", name, strings.Join(text[1:], " "))
		default:
			text = strings.Fields(fields)
		}
	}
	switch len(text) {
	case 5:
		text = append([]string{"0"}, text...)
	case 6:
	case 7:
		return none, fmt.Errorf("%q has 7 fields, and a year is not supported; write 5 fields, or 6 with seconds first", expr)
	default:
		return none, fmt.Errorf("%q has %d fields, not 5 (minute, hour, day, month, weekday), or 6 with seconds first", expr, len(text))
	}
	return [6]string(text), nil
}

func parseFields(expr string, text [6]string) (Spec, error) {
	var sets [6]set
	var m moving
	narrows := len(text[5]) > 1 && text[5][0] == both
	if narrows {
		text[5] = text[5][1:]
	}
	for i, f := range fields {
		var err error
		sets[i], err = f.parse(text[i], &m)
		if err != nil {
			return Spec{}, fmt.Errorf("%s %q: %w", f.name, text[i], err)
		}
	}
	s := Spec{second: sets[0], minute: sets[1], hour: sets[2], day: sets[3], month: sets[4], weekday: sets[5], moving: m}
	if !narrows && !star(text[3]) && !star(text[5]) {
		if s.day == allDays || s.weekday == allWeekdays {
			s.day, s.weekday = allDays, allWeekdays
		} else {
			s.either = true
		}
	}
	if s.day == allDays {
		s.moving = moving{nth: s.moving.nth}
	}
	if s.weekday == allWeekdays {
		s.moving.nth = 0
	}
	if s.nextWall(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return Spec{}, fmt.Errorf("%q would never run: there is no such day", expr)
	}
	return s, nil
}

// star reports whether a day field narrows the other one instead of adding to it. As in Vixie
// cron, its first character decides.
func star(text string) bool { return text[0] == '*' || text[0] == '?' }

func parseEvery(text []string) (Spec, error) {
	if len(text) != 1 {
		return Spec{}, fmt.Errorf("@every needs one duration, such as 90s or 1h30m")
	}
	d, err := time.ParseDuration(text[0])
	switch {
	case err != nil:
		return Spec{}, fmt.Errorf("@every: %q is not a duration such as 90s, 15m or 24h", text[0])
	case d < time.Second || d%time.Second != 0:
		return Spec{}, fmt.Errorf("@every: %q is not a whole number of seconds (at least 1s)", text[0])
	}
	return Spec{every: d}, nil
}
