package cron

import (
	"fmt"
	"math/bits"
	"regexp"
	"strconv"
	"strings"

	robfig "github.com/robfig/cron/v3"
)

// set has a bit for each value of a field.
type set uint64

const (
	allHours    set = 1<<24 - 1
	allDays     set = 1<<32 - 1<<1
	allMonths   set = 1<<13 - 1<<1
	allWeekdays set = 1<<7 - 1
)

func (s set) has(n int) bool { return s>>uint(n)&1 != 0 }

// from returns the first value that is n or more, or -1.
func (s set) from(n int) int {
	s >>= uint(n)
	if s == 0 {
		return -1
	}
	return n + bits.TrailingZeros64(uint64(s))
}

type field struct {
	name   string
	lo, hi int
	above  string   // the time in which the field begins anew
	unit   string   // of the same step as a duration; empty: none is exact
	names  []string // of the values from lo on
	of     func(*robfig.SpecSchedule) uint64
}

var fields = [6]field{
	{"second", 0, 59, "minute", "s", nil, func(s *robfig.SpecSchedule) uint64 { return s.Second }},
	{"minute", 0, 59, "hour", "m", nil, func(s *robfig.SpecSchedule) uint64 { return s.Minute }},
	{"hour", 0, 23, "day", "h", nil, func(s *robfig.SpecSchedule) uint64 { return s.Hour }},
	{"day of month", 1, 31, "month", "", nil, func(s *robfig.SpecSchedule) uint64 { return s.Dom }},
	{"month", 1, 12, "year", "", strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec"),
		func(s *robfig.SpecSchedule) uint64 { return s.Month }},
	{"day of week", 0, 6, "week", "", strings.Fields("sun mon tue wed thu fri sat"),
		func(s *robfig.SpecSchedule) uint64 { return s.Dow }},
}

var six = robfig.NewParser(robfig.Second | robfig.Minute | robfig.Hour | robfig.Dom | robfig.Month | robfig.Dow)

var (
	jenkins = regexp.MustCompile(`^h([/(].*)?$`)
	ranged  = regexp.MustCompile(`^(\w+)-(\w+)(/\d+)?$`)
)

// parse returns the values of a field. What it has of the signs L, W and # goes into m.
func (f *field) parse(text string, m *moving) (values set, err error) {
	written := strings.Split(strings.ToLower(text), ",")
	var items []string
	for _, item := range written {
		if taken, err := m.take(f, item); err != nil {
			return 0, err
		} else if taken {
			continue
		}
		if err := f.check(item, len(written) == 1); err != nil {
			return 0, err
		}
		if f.name == "day of week" {
			item = f.days(item)
		}
		items = append(items, f.unwrap(item))
	}
	if len(items) == 0 {
		return 0, nil
	}
	all := [6]string{"*", "*", "*", "*", "*", "*"}
	for i := range fields {
		if fields[i].name == f.name {
			all[i] = strings.Join(items, ",")
		}
	}
	parsed, err := six.Parse(strings.Join(all[:], " "))
	if err != nil {
		return 0, f.explain(err)
	}
	const starred = 1 << 63 // robfig's mark of a star
	return set(f.of(parsed.(*robfig.SpecSchedule)) &^ starred), nil
}

// check refuses what the parser accepts or rejects without saying what to do.
func (f *field) check(item string, alone bool) error {
	switch {
	case item == "":
		return fmt.Errorf("an item of the list is empty; remove the comma")
	case jenkins.MatchString(item):
		return fmt.Errorf("the letter H is not supported; set the schedule's jitter instead")
	}
	if _, step, ok := strings.Cut(item, "/"); ok && alone {
		if n, err := strconv.Atoi(step); err == nil && n > f.hi-f.lo+1 {
			instead := "@every with a number of hours"
			if f.unit != "" {
				instead = fmt.Sprintf("@every %d%s", n, f.unit)
			}
			return fmt.Errorf("with a step of %d, the schedule would run once in each %s, because the step exceeds the range of the field; use %s instead", n, f.above, instead)
		}
	}
	return nil
}

// unwrap writes a range that passes the end of the field, such as 22-2, as a list. Its step goes on across that end.
func (f *field) unwrap(item string) string {
	m := ranged.FindStringSubmatch(item)
	if m == nil {
		return item
	}
	a, b, step, size := f.number(m[1]), f.number(m[2]), 1, f.hi-f.lo+1
	if m[3] != "" {
		step, _ = strconv.Atoi(m[3][1:])
	}
	if a <= b || b < f.lo || a > f.hi || step < 1 {
		return item // the parser takes it, or refuses it
	}
	var values []string
	for v := a; v <= b+size; v += min(step, size) {
		values = append(values, strconv.Itoa(f.lo+(v-f.lo)%size))
	}
	return strings.Join(values, ",")
}

func (f *field) explain(err error) error {
	if strings.Contains(err.Error(), "positive number") {
		return fmt.Errorf("a step must be 1 or more")
	}
	switch {
	case f.name == "day of week":
		return fmt.Errorf("write numbers from 0 to 7 or names, as in mon-fri")
	case f.names != nil:
		return fmt.Errorf("write numbers from %d to %d or names, as in jan,jun-aug", f.lo, f.hi)
	}
	return fmt.Errorf("write numbers from %d to %d, with lists, ranges and steps as in 1,5-10 or */20", f.lo, f.hi)
}

// number returns the value that a number or a name stands for, or -1.
func (f *field) number(text string) int {
	for i, name := range f.names {
		if text == name {
			return f.lo + i
		}
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return n
}

// days writes the weekdays of an item as a list in which Sunday is 0.
func (f *field) days(item string) string {
	if item == "7" {
		return "0"
	}
	m := ranged.FindStringSubmatch(item)
	if m == nil {
		return item
	}
	a, b, step := f.number(m[1]), f.number(m[2]), 1
	if m[2] == "sun" && a > 0 {
		b = 7
	}
	if a == 7 && b < 7 {
		a = 0
	}
	if m[3] != "" {
		step, _ = strconv.Atoi(m[3][1:])
	}
	if a < 0 || b > 7 || a > b || step < 1 {
		return item // the parser refuses it
	}
	var days []string
	for d := a; d <= b; d += min(step, 7) {
		days = append(days, strconv.Itoa(d%7))
	}
	return strings.Join(days, ",")
}
