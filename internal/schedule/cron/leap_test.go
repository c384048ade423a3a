package cron

import (
	"archive/zip"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// goZone returns a zone by the rules that Go brings along, as in an image without zone files.
// They list no changes of clocks to come; the files of most systems list them up to 2037.
func goZone(t *testing.T, name string) *time.Location {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	rules, err := fs.ReadFile(files, name)
	if err != nil {
		t.Fatal(err)
	}
	zone, err := time.LoadLocationFromTZData(name, rules)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestTheEndOfALeapYear(t *testing.T) {
	daily, hourly := mustParse(t, "30 12 * * *"), mustParse(t, "@hourly")
	for _, name := range []string{"Europe/Berlin", "America/Los_Angeles", "Pacific/Auckland", "Australia/Lord_Howe", "Asia/Tokyo"} {
		for _, zone := range []*time.Location{goZone(t, name), mustZone(t, name)} {
			for _, year := range []int{2027, 2028, 2040, 2100, 2400} {
				from := time.Date(year, 12, 29, 0, 0, 0, 0, zone)
				until := from.AddDate(0, 0, 6)
				at := from
				for day := range 6 {
					want := time.Date(year, 12, 29+day, 12, 30, 0, 0, zone)
					at = daily.Next(zone, from, at)
					if !at.Equal(want) {
						t.Fatalf("%s: the next time is %v, want %v", name, at, want)
					}
				}
				if last, _ := daily.Last(zone, from, from, until); !last.Equal(at) {
					t.Errorf("%s: the last time is %v, want %v", name, last, at)
				}
				if days, hours := daily.Count(zone, from, from, until), hourly.Count(zone, from, from, until); days != 6 || hours != 6*24 {
					t.Errorf("%s: %d days and %d hours from %v to %v", name, days, hours, from, until)
				}
			}
		}
	}
}

func TestRareTimesAcrossLeapYears(t *testing.T) {
	zone := goZone(t, "Europe/Berlin")
	from := time.Date(2026, 6, 1, 0, 0, 0, 0, zone)
	for expr, want := range map[string]string{"@yearly": "2046-01-01 00:00", "0 0 29 2 *": "2108-02-29 00:00", "0 23 31 12 *": "2045-12-31 23:00"} {
		s, at := mustParse(t, expr), from
		for range 20 {
			at = s.Next(zone, from, at)
		}
		if got := at.Format("2006-01-02 15:04"); got != want {
			t.Errorf("%s: the 20th time is %s, want %s", expr, got, want)
		}
	}
}

func TestCountOfCenturiesWithChangesOfClocks(t *testing.T) {
	after := time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
	until := after.AddDate(400, 0, 0)
	if got, want := mustParse(t, "* * * * * *").Count(goZone(t, "Europe/Berlin"), after, after, until), until.Unix(); int64(got) != want {
		t.Errorf("counted %d of %d seconds", got, want)
	}
}

func TestNoTimeAfterTheYear9999(t *testing.T) {
	last := time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	for _, expr := range []string{"* * * * * *", "@every 1s"} {
		s := mustParse(t, expr)
		if at := s.Next(time.UTC, time.Unix(0, 0), last.Add(-time.Second)); !at.Equal(last) {
			t.Errorf("%s: the last time is %v", expr, at)
		}
		if at := s.Next(time.UTC, time.Unix(0, 0), last); !at.IsZero() {
			t.Errorf("%s: %v follows the last time", expr, at)
		}
	}
}
