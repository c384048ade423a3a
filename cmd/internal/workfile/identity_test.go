package workfile

import "testing"

func TestIdentity(t *testing.T) {
	for want, spellings := range map[string][]string{
		"ann@example.com": {
			"ANN@Example.com", "Ann <ann@example.com>", `"Berg, Ann" <Ann@example.com>`, "Berg, Ann <ann@example.com>", "<ann@example.com>",
			"ann@example.com (Ann)", "MAILTO:ann@example.com", "mailto:%41nn@example.com?subject=leave", "Ann <mailto:ann@example.com>",
		},
		"zoë@müller.example":     {"Zoe\u0308@MÜLLER.example", "zoë@xn--mller-kva.example", "Zoë <zoë@XN--MLLER-KVA.example>"},
		"+49 30 1":               {"'+49 30 1"},
		"ann+shop@example.com":   nil,
		"007":                    nil,
		"a <a@x.de>, b <b@x.de>": nil,
		"https://x.de/@ann":      nil,
		"size <large>":           nil,
	} {
		for _, id := range append(spellings, want) {
			if got := Identity(id); got != want {
				t.Errorf("%q is %q, want %q", id, got, want)
			}
		}
	}
}

// A run holds the ids as they were typed, whichever release has submitted it.
func TestKnownRowsInAnotherSpelling(t *testing.T) {
	f, err := load(t, list+"{file: p.csv, id: email}", "p.csv", "email,name\nAnn <a@x.de>,A\nb@müller.de,B\nA@x.de,A\n")
	if err != nil {
		t.Fatal(err)
	}
	e, known := f.Entries[0], &Known{}
	if e.Rows.Jobs != 2 || e.Rows.LeftOut[Bad] != 1 {
		t.Errorf("the repeat was not found: %d jobs, %v", e.Rows.Jobs, e.Rows.Faults)
	}
	for _, id := range []string{"Ann <a@x.de>", "A@x.de", "b@xn--mller-kva.de"} {
		known.Add(Row{ID: id})
	}
	if err := e.ReadRows(t.Context(), known); err != nil || e.Rows.Jobs != 0 {
		t.Errorf("%d rows are new: %v", e.Rows.Jobs, err)
	}
}
