package resource

import "testing"

func TestTheMostSpecificLimitDecides(t *testing.T) {
	setsRate := func(l Limit) bool { return l.Rate != 0 }
	var m Matcher[Limit]
	if got := m.Deciding("smtp/a", setsRate); got != (Limit{}) {
		t.Errorf("without limits: got %+v", got)
	}
	for _, l := range []Limit{
		{Match: "smtp/a*", Rate: 1}, {Match: "s*", Rate: 1}, {Match: "smtp/*", Rate: 1}, {Match: "smtp/a", Rate: Unlimited},
		{Match: "smtp/b", Rate: 1}, {Match: "smtp/b", Running: 1}, {Match: "smtp/c*", Running: 1},
	} {
		m.Put(l.Match, l)
	}
	for name, want := range map[string]string{
		"smtp/a": "smtp/a", "smtp/ab": "smtp/a*", "smtp/b": "smtp/*", "smtp/cd": "smtp/*", "smtp/": "smtp/*", "sms": "s*", "http": "",
	} {
		if got := m.Deciding(name, setsRate).Match; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if !m.Delete("smtp/*") || m.Delete("smtp/*") || m.Get("smtp/*") != (Limit{}) || m.Deciding("smtp/b", setsRate) != m.Get("s*") {
		t.Error("a deleted limit must leave the decision to a wider one")
	}
}
