package cron

import (
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // Images without a zone database are common, for workers as for engines.
)

var zones sync.Map // *time.Location by name; there are about 600

// Zone returns the time zone with a name such as Europe/Berlin. The empty name is UTC. The rules
// of a zone come from the system's database, or from the one in the program if there is none; a
// program reads them once.
func Zone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	if name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("time zone %q may differ from engine to engine; use an explicit zone such as Europe/Berlin", name)
	}
	// Some systems have more files, such as right/Europe/Berlin. All names that are known
	// everywhere begin with a capital letter.
	if name[0] >= 'A' && name[0] <= 'Z' {
		if zone, err := time.LoadLocation(name); err == nil {
			zones.Store(name, zone)
			return zone, nil
		}
	}
	return nil, fmt.Errorf("%.100q is not a time zone such as Europe/Berlin or UTC", name)
}

// span returns the bounds within which the offset of t's zone stays the same. The end is after t,
// or zero if there is none. Clocks need not change at a bound.
func span(t time.Time) (begin, end time.Time) {
	begin, end = t.ZoneBounds()
	if !end.IsZero() && !end.After(t) {
		// Beyond the changes that a zone lists, Go ends each year after 365 days. So the last day
		// of a leap year lies behind its own end (golang/go#81583).
		end = t.Truncate(24 * time.Hour).Add(24 * time.Hour)
	}
	return begin, end
}
