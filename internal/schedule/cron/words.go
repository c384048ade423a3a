package cron

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Words says in English when an expression fires, as in "every weekday at 02:30".
func (s Spec) Words() string {
	if s.every > 0 {
		return "every " + duration(s.every)
	}
	times, listed := s.times()
	if days := s.everyDay(); listed && days != "" {
		return days + " " + times + s.months("in")
	}
	return times + s.days()
}

// fewTimes are listed one by one.
const fewTimes = 6

// times says at which times of a day, and whether it lists them.
func (s Spec) times() (words string, listed bool) {
	hours, minutes, seconds := s.hour.values(), s.minute.values(), s.second.values()
	show := func(t int) string {
		if s.second == 1 {
			return fmt.Sprintf("%02d:%02d", t/3600, t/60%60)
		}
		return fmt.Sprintf("%02d:%02d:%02d", t/3600, t/60%60, t%60)
	}
	first := hours[0]*3600 + minutes[0]*60 + seconds[0]
	last := hours[len(hours)-1]*3600 + minutes[len(minutes)-1]*60 + seconds[len(seconds)-1]
	count := len(hours) * len(minutes) * len(seconds)
	const day = 24 * 3600

	step := 0
	if count > 1 {
		step = (last - first) / (count - 1)
	}
	switch {
	case count > 3 && s.steps(first, last, step):
		words = "every " + duration(time.Duration(step)*time.Second)
		switch {
		case first+day-last != step:
			words += " from " + show(first) + " to " + show(last)
		case step == 3600 && s.second == 1 && first > 0:
			words += " at minute " + strconv.Itoa(first/60)
		case first > 0:
			words += " from " + show(first)
		}
		return words, false
	case count <= fewTimes:
		var all []string
		for _, h := range hours {
			for _, m := range minutes {
				for _, sec := range seconds {
					all = append(all, show(h*3600+m*60+sec))
				}
			}
		}
		return "at " + and(all), true
	}
	return s.clockFields(), false
}

// steps reports whether the times of a day are those from first to last in equal steps.
func (s Spec) steps(first, last, step int) bool {
	for t := first; t <= last; t += step {
		if !s.hour.has(t/3600) || !s.minute.has(t/60%60) || !s.second.has(t%60) {
			return false
		}
	}
	return true
}

// clockFields says many times that have no simple order.
func (s Spec) clockFields() string {
	const allSixty set = 1<<60 - 1
	part := func(name string, values, all set) string {
		if values == all {
			return "every " + name
		}
		if list := values.values(); len(list) > 1 {
			return name + "s " + numbers(list)
		}
		return name + " " + numbers(values.values())
	}
	words := part("minute", s.minute, allSixty) + " of " + part("hour", s.hour, allHours)
	if s.second != 1 {
		words = part("second", s.second, allSixty) + " of " + words
	}
	if !strings.HasPrefix(words, "every ") {
		words = "at " + words
	}
	return words
}

// everyDay says on which days if that can begin the sentence, as "every weekday" can.
func (s Spec) everyDay() string {
	days := s.weekday.values()
	switch {
	case s.either || s.day != allDays || s.moving != moving{}:
		return ""
	case s.weekday == allWeekdays:
		return "every day"
	case s.weekday == workdays:
		return "every weekday"
	case len(days) <= 3:
		return "every " + and(names(weekdayNames, monday(s.weekday)))
	}
	return ""
}

const workdays set = 0b0111110

// days says on which days, as the end of a sentence.
func (s Spec) days() string {
	if s.moving != (moving{}) {
		return s.movingDays()
	}
	dates := " on the " + ordinals(s.day.values())
	switch s.day {
	case oddDays:
		dates = " on odd days"
	case evenDays:
		dates = " on even days"
	}
	switch {
	case s.either:
		weekdays := "weekday"
		if s.weekday != workdays {
			weekdays = and(names(weekdayNames, monday(s.weekday)))
		}
		return dates + " and on every " + weekdays + s.months("in")
	case s.weekday == allWeekdays && s.day == allDays:
		return s.months("in")
	case s.weekday == allWeekdays && s.month == allMonths:
		return dates + " of the month"
	case s.weekday == allWeekdays:
		return dates + s.months("of")
	}
	weekdays := " on " + s.weekdays()
	switch s.day {
	case allDays:
		return weekdays + s.months("in")
	case oddDays, evenDays:
		return weekdays + dates + s.months("in")
	}
	return weekdays + " that fall" + dates + s.months("in")
}

const (
	oddDays  set = 0xAAAAAAAA
	evenDays set = 0x55555554
)

func (s Spec) weekdays() string {
	if s.weekday == workdays {
		return "weekdays"
	}
	return and(ranges(monday(s.weekday), func(day int) string { return weekdayNames[day] + "s" }))
}

func (s Spec) months(preposition string) string {
	months := s.month.values()
	first, last := months[0], months[len(months)-1]
	switch {
	case s.month == allMonths:
		return ""
	case len(months) > 2 && last-first == len(months)-1:
		words := " from " + monthNames[first] + " to " + monthNames[last]
		if preposition == "of" {
			return " of each month" + words
		}
		return words
	}
	return " " + preposition + " " + and(names(monthNames, months))
}

var (
	weekdayNames = strings.Fields("Sunday Monday Tuesday Wednesday Thursday Friday Saturday Sunday")
	monthNames   = strings.Fields("- January February March April May June July August September October November December")
)

func names(all []string, values []int) []string {
	var out []string
	for _, v := range values {
		out = append(out, all[v])
	}
	return out
}

// monday returns the weekdays in the order of a week that begins on Monday, with 7 for Sunday.
func monday(weekdays set) []int {
	days := weekdays.values()
	if days[0] == 0 {
		days = append(days[1:], 7)
	}
	return days
}

func (s set) values() []int {
	var out []int
	for v := s.from(0); v >= 0; v = s.from(v + 1) {
		out = append(out, v)
	}
	return out
}

// numbers lists values, and shortens ranges and steps: "1, 5 to 9 and 20", "0, 7, 14 … 56".
func numbers(values []int) string { return and(ranges(values, strconv.Itoa)) }

func ordinals(values []int) string {
	return and(ranges(values, func(n int) string {
		switch {
		case n%10 == 1 && n != 11:
			return strconv.Itoa(n) + "st"
		case n%10 == 2 && n != 12:
			return strconv.Itoa(n) + "nd"
		case n%10 == 3 && n != 13:
			return strconv.Itoa(n) + "rd"
		}
		return strconv.Itoa(n) + "th"
	}))
}

func ranges(values []int, show func(int) string) []string {
	if n := len(values); n > fewTimes {
		step := values[1] - values[0]
		even := step > 1
		for i := 1; i < n; i++ {
			even = even && values[i]-values[i-1] == step
		}
		if even {
			return []string{fmt.Sprintf("%s, %s, %s … %s", show(values[0]), show(values[1]), show(values[2]), show(values[n-1]))}
		}
	}
	var out []string
	for i := 0; i < len(values); {
		end := i
		for end+1 < len(values) && values[end+1] == values[end]+1 {
			end++
		}
		if end-i < 2 {
			end = i
			out = append(out, show(values[i]))
		} else {
			out = append(out, show(values[i])+" to "+show(values[end]))
		}
		i = end + 1
	}
	return out
}

// and joins a list as in "a, b and c".
func and(list []string) string {
	if len(list) < 2 {
		return strings.Join(list, "")
	}
	last := len(list) - 1
	return strings.Join(list[:last], ", ") + " and " + list[last]
}

// duration says a number of whole seconds as in "15 minutes", and one of a unit as in "hour".
func duration(d time.Duration) string {
	var parts []string
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"hour", time.Hour}, {"minute", time.Minute}, {"second", time.Second}} {
		n := d / unit.size
		if n == 0 || n == 1 && d != unit.size && len(parts) == 0 {
			continue // 90 minutes, not 1 hour and 30 minutes
		}
		d %= unit.size
		switch {
		case n > 1:
			parts = append(parts, fmt.Sprintf("%d %ss", n, unit.name))
		case d == 0 && len(parts) == 0:
			parts = append(parts, unit.name)
		default:
			parts = append(parts, "1 "+unit.name)
		}
	}
	return and(parts)
}
