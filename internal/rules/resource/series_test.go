package resource

import (
	"strings"
	"testing"
)

func TestTheReservedNameOfASeries(t *testing.T) {
	for _, name := range []string{"welcome", "a*b", "line\nbreak", strings.Repeat("x", maxSeriesName), strings.Repeat("x", 190)} {
		reserved := OfSeries(name)
		full := Lane{Key: reserved, Tenant: strings.Repeat("t", maxBytes/2), Uses: []string{"a", "b", "c", strings.Repeat("d", maxBytes/2-3), reserved}}
		if err := full.Check(); err != nil || len(full.Pack()) > MaxRow || CheckName(reserved) != nil {
			t.Errorf("%q: the fullest lane has %d bytes, and the error %v", name, len(full.Pack()), err)
		}
	}
	if got := OfSeries("a*b"); got != "heddle.series/15eb0a792505b1914ccd7f8d" {
		t.Errorf("stored jobs have another name than %s", got)
	}
}

func TestWideLimitsIgnoreASeries(t *testing.T) {
	reserved := OfSeries("welcome")
	for _, c := range []struct {
		match, name string
		applies     bool
	}{
		{"key/*", Key + "tenant-7", true},
		{"key/*", Key + reserved, false},
		{"*", Key + reserved, false},
		{"*", reserved, false},
		{Key + Series + "*", Key + reserved, true},
		{Key + reserved, Key + reserved, true},
		{Series + "*", reserved, true},
	} {
		var m Matcher[bool]
		m.Put(c.match, true)
		if got := m.Deciding(c.name, func(bool) bool { return true }); got != c.applies {
			t.Errorf("%s applies to %s: %t", c.match, c.name, got)
		}
	}
}
