package cron

import (
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// zones with odd changes of their clocks, and the first day of those that are looked at.
var oddZones = []struct{ name, from string }{
	{"Europe/Berlin", "2026-01-01"},
	{"America/New_York", "2026-01-01"},
	{"America/Sao_Paulo", "2017-09-01"},   // changed at midnight
	{"America/Havana", "2026-01-01"},      // changes at midnight
	{"Australia/Lord_Howe", "2026-01-01"}, // changes by half an hour
	{"Africa/Casablanca", "2026-01-01"},   // changes for Ramadan
	{"Pacific/Apia", "2011-06-01"},        // left out 30 December 2011
	{"Antarctica/Troll", "2026-01-01"},    // changes by two hours
	{"Europe/Dublin", "2026-01-01"},
	{"Asia/Beirut", "2026-01-01"},
	{"Asia/Kolkata", "2026-01-01"},
}

const modelMinutes = 400 * 24 * 60

// clockModel is the slow and obvious model of a zone: it looks at what the clock shows in each
// minute.
type clockModel struct {
	zone  *time.Location
	from  int64    // the first minute
	shown [][]int  // by minute of the calendar: when the clock shows it, in minutes since from
	parts [][5]int // by minute of the calendar: minute, hour, day, month, weekday
}

func newClockModel(t *testing.T, name, from string) *clockModel {
	zone, err := Zone(name)
	if err != nil {
		t.Fatal(err)
	}
	day, err := time.ParseInLocation(time.DateOnly, from, zone)
	if err != nil {
		t.Fatal(err)
	}
	c := &clockModel{zone: zone, from: day.Unix() / 60}
	_, offset := day.Zone()
	first := c.from + int64(offset)/60
	for i := range modelMinutes {
		_, offset := time.Unix((c.from+int64(i))*60, 0).In(zone).Zone()
		wall := int(c.from + int64(i+offset/60) - first)
		for len(c.shown) <= wall {
			w := time.Unix((first+int64(len(c.shown)))*60, 0).UTC()
			c.shown = append(c.shown, nil)
			c.parts = append(c.parts, [5]int{w.Minute(), w.Hour(), w.Day(), int(w.Month()), int(w.Weekday())})
		}
		c.shown[wall] = append(c.shown[wall], i)
	}
	return c
}

type fate byte

const (
	quiet fate = iota
	moved
	fires
)

// fates asks each minute of the calendar whether it matches, and looks up when the clock shows it.
func (c *clockModel) fates(m *made) []fate {
	out := make([]fate, modelMinutes+1)
	next := 0 // the first minute after all that show what was asked so far
	for wall, at := range c.shown {
		if m.matches(&c.parts[wall]) {
			switch {
			case len(at) == 0 && !m.everyHour():
				out[next] = max(out[next], moved)
			case m.everyHour():
				for _, i := range at {
					out[i] = fires
				}
			default:
				out[at[0]] = fires
			}
		}
		if len(at) > 0 {
			next = at[len(at)-1] + 1
		}
	}
	return out
}

// made is an expression whose meaning is known without a parser.
type made struct {
	text   [5]string
	values [5][60]bool
	star   [5]bool
}

var bounds = [5][2]int{{0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 7}}

func randomExpression(r *rand.Rand) *made {
	m := &made{}
	for f := range m.text {
		m.randomField(r, f)
	}
	return m
}

func (m *made) randomField(r *rand.Rand, f int) {
	lo, hi := bounds[f][0], bounds[f][1]
	add := func(a, b, step int) {
		for i := a; i <= b; i += step {
			if f == 4 {
				m.values[f][i%7] = true
			} else {
				m.values[f][i] = true
			}
		}
	}
	if r.Intn(5) < 2 {
		m.text[f], m.star[f] = "*", true
		if (f == 2 || f == 4) && r.Intn(2) == 0 {
			m.text[f] = "?"
		}
		add(lo, hi, 1)
		return
	}
	name := func(n int) string {
		if r.Intn(3) == 0 && f == 3 {
			return monthNames[n][:3]
		}
		if r.Intn(3) == 0 && f == 4 && n < 7 {
			return strings.ToUpper(weekdayNames[n][:3])
		}
		return fmt.Sprint(n)
	}
	var items []string
	for range 1 + r.Intn(3) {
		a := lo + r.Intn(hi-lo+1)
		b := a + r.Intn(hi-a+1)
		step := 1 + r.Intn(hi-lo)
		switch r.Intn(4) {
		case 0, 1:
			items = append(items, name(a))
			add(a, a, 1)
		case 2:
			items = append(items, fmt.Sprintf("%s-%s/%d", name(a), name(b), step))
			add(a, b, step)
		default:
			items = append(items, fmt.Sprintf("*/%d", step))
			if f == 4 {
				hi = 6
			}
			add(lo, hi, step)
		}
	}
	m.text[f], m.star[f] = strings.Join(items, ","), items[0][0] == '*'
}

func (m *made) everyHour() bool {
	for h := range 24 {
		if !m.values[1][h] {
			return false
		}
	}
	return true
}

func (m *made) matches(w *[5]int) bool {
	if !m.values[0][w[0]] || !m.values[1][w[1]] || !m.values[3][w[3]] {
		return false
	}
	day, weekday := m.values[2][w[2]], m.values[4][w[4]]
	if m.star[2] || m.star[4] {
		return day && weekday
	}
	return day || weekday
}

// Next, Last and Moved agree with a look at every minute of 400 days.
func TestMinuteByMinute(t *testing.T) {
	rounds.Usual(t)
	for _, z := range rounds.Of(oddZones[:3], oddZones) {
		t.Run(z.name, func(t *testing.T) {
			c, r := newClockModel(t, z.name, z.from), rand.New(rand.NewSource(1))
			for n := rounds.OfThree(6, 40, 200); n > 0; n-- {
				m := randomExpression(r)
				text := strings.Join(m.text[:], []string{" ", "\t", "   "}[r.Intn(3)])
				s, err := Parse(text)
				if err != nil {
					if !strings.Contains(err.Error(), "no such day") {
						t.Fatal(err)
					}
					continue
				}
				c.compare(t, s, text, c.fates(m), r)
			}
		})
	}
}

// compare looks at all times of an expression, or at some thousands if there are more.
func (c *clockModel) compare(t *testing.T, s Spec, text string, want []fate, r *rand.Rand) {
	const last = modelMinutes - 3*24*60 // a gap at the end could move a later time into the span
	at := func(i int) time.Time { return time.Unix((c.from+int64(i))*60, 0) }
	var begin time.Time
	for i, n := 0, 0; i < last; i++ {
		n++
		if n > 3000 && rounds.Of(true, false) {
			i, n = i+r.Intn(40*24*60), 0
		}
		from := i
		for i < last && want[i] == quiet {
			i++
		}
		if i >= last {
			return
		}
		after := at(from).Add(-time.Duration(1+r.Intn(1000)) * time.Millisecond)
		got := s.Next(c.zone, begin, after)
		if !got.Equal(at(i)) {
			t.Fatalf("%q after %s: %s, want %s", text, after.In(c.zone), got, at(i).In(c.zone))
		}
		if s.Moved(c.zone, got) != (want[i] == moved) {
			t.Fatalf("%q at %s: moved is %v", text, got, want[i] != moved)
		}
		if n%500 == 1 {
			until := got.Add(time.Duration(r.Intn(60)) * time.Second)
			if newest, ok := s.Last(c.zone, begin, at(0).Add(-time.Second), until); !ok || !newest.Equal(got) {
				t.Fatalf("%q: the last before %s is %s", text, until.In(c.zone), newest)
			}
		}
	}
}
