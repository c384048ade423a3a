package cron

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// moving are days whose date depends on the month: those written with L, W or #.
type moving struct {
	last     set // n: L-n, so many days before the last one
	near     set // n: nW, the weekday nearest to that day
	nearLast set // n: L-nW
	nth      set // 7*(k-1) + d: d#k, the k-th such weekday; with k = lastWeek, dL
}

const lastWeek = 6

var (
	lastDay    = regexp.MustCompile(`^l(?:-(\d+))?(w?)$`)
	nearestDay = regexp.MustCompile(`^(\d+)w$`)
	nthWeekday = regexp.MustCompile(`^(\d+|[a-z]{3})(?:l|#(\d+))$`)
	// signed is an item with one of these signs. Of the names, only "jul" and "wed" have such a letter.
	signed = regexp.MustCompile(`#|(^|[-/*\d])l(w|$|[-/\d])|(^|[\d*])w($|[-/])|^[a-z]{3}l$`)
)

// take reads an item of a field if it has one of the signs.
func (m *moving) take(f *field, item string) (taken bool, err error) {
	if !signed.MatchString(item) {
		return false, nil
	}
	switch f.name {
	case "day of month":
		return true, m.takeDay(item)
	case "day of week":
		return true, m.takeWeekday(f, item)
	}
	return true, fmt.Errorf("the characters L, W and # are only for the day of the month and the day of the week")
}

func (m *moving) takeDay(item string) error {
	if found := lastDay.FindStringSubmatch(item); found != nil {
		n, err := strconv.Atoi(cmp.Or(found[1], "0"))
		switch {
		case err != nil || n > 30:
			return fmt.Errorf("no month has a day %s days before its last one; write L-30 at most", found[1])
		case found[2] == "":
			m.last |= 1 << n
		default:
			m.nearLast |= 1 << n
		}
		return nil
	}
	if found := nearestDay.FindStringSubmatch(item); found != nil {
		if n, err := strconv.Atoi(found[1]); err == nil && n >= 1 && n <= 31 {
			m.near |= 1 << n
			return nil
		}
	}
	return fmt.Errorf("write L for the last day, L-2 for two days before it, 15W for the weekday nearest to the 15th, or LW for the last weekday; \"#\" is valid only in the day-of-week field")
}

func (m *moving) takeWeekday(f *field, item string) error {
	if found := nthWeekday.FindStringSubmatch(item); found != nil {
		day, week := f.number(found[1]), lastWeek
		if found[2] != "" {
			week = f.number(found[2])
			if week < 1 || week > 5 {
				return fmt.Errorf("the number after # must be from 1 to 5; for the last such weekday of the month, write %sL", found[1])
			}
		}
		if day >= 0 && day <= 7 {
			m.nth |= 1 << (7*(week-1) + day%7)
			return nil
		}
	}
	return fmt.Errorf("write mon#1 for the first Monday of the month, or friL for the last Friday; \"W\", and \"L\" without a weekday, are valid only in the day-of-month field")
}

// onDate reports whether t is one of the days that the day of the month names.
func (m moving) onDate(t time.Time) bool {
	if m.last|m.near|m.nearLast == 0 {
		return false
	}
	day, last := t.Day(), daysIn(t)
	if m.last.has(last - day) {
		return true
	}
	for named := max(day-2, 1); named <= min(day+2, last); named++ {
		if !m.near.has(named) && !m.nearLast.has(last-named) {
			continue
		}
		if nearestWeekday(named, time.Weekday((int(t.Weekday())+7+named-day)%7), last) == day {
			return true
		}
	}
	return false
}

// nearestWeekday never leaves the month.
func nearestWeekday(day int, is time.Weekday, last int) int {
	switch {
	case is == time.Saturday && day == 1:
		return 3
	case is == time.Saturday:
		return day - 1
	case is == time.Sunday && day == last:
		return day - 2
	case is == time.Sunday:
		return day + 1
	}
	return day
}

// onWeekday reports whether t is one of the days that the day of the week names.
func (m moving) onWeekday(t time.Time) bool {
	if m.nth == 0 {
		return false
	}
	day, weekday := t.Day(), int(t.Weekday())
	return m.nth.has((day-1)/7*7+weekday) || m.nth.has(7*(lastWeek-1)+weekday) && day+7 > daysIn(t)
}

func daysIn(t time.Time) int { return time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day() }

// movingDays is Spec.days for an expression with such days.
func (s Spec) movingDays() string {
	dates, weekdays := s.dateWords(), s.weekdayWords()
	of := cmp.Or(s.months("of"), " of the month")
	switch {
	case s.day == allDays:
		return " on " + and(weekdays) + of
	case s.weekday == allWeekdays:
		return " on " + and(dates) + of
	case s.either:
		return " on " + and(append(dates, weekdays...)) + of
	}
	return " on " + and(dates) + of + " if that is " + strings.ReplaceAll(strings.Join(weekdays, " or "), "every ", "a ")
}

func (s Spec) dateWords() (words []string) {
	if s.day != 0 {
		words = append(words, "the "+ordinals(s.day.values()))
	}
	last := func(n int) string {
		if n == 0 {
			return "the last day"
		}
		return "the " + ordinals([]int{n + 1}) + " to last day"
	}
	for _, n := range s.moving.near.values() {
		if n == 1 {
			words = append(words, "the first weekday")
		} else {
			words = append(words, "the weekday nearest to the "+ordinals([]int{n}))
		}
	}
	for _, n := range s.moving.nearLast.values() {
		if n == 0 {
			words = append(words, "the last weekday")
		} else {
			words = append(words, "the weekday nearest to "+last(n))
		}
	}
	for _, n := range s.moving.last.values() {
		words = append(words, last(n))
	}
	return words
}

func (s Spec) weekdayWords() (words []string) {
	if s.weekday != 0 {
		for _, day := range monday(s.weekday) {
			words = append(words, "every "+weekdayNames[day])
		}
	}
	weeks := [lastWeek]string{"first", "second", "third", "fourth", "fifth", "last"}
	for _, n := range s.moving.nth.values() {
		words = append(words, "the "+weeks[n/7]+" "+weekdayNames[n%7])
	}
	return words
}
