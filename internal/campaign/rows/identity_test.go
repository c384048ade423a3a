package rows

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

func TestIsMalformedAddress(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {"a@x.de.", "a@x.de,", "a@x.de!", "a@x..de", "(a@x.de)", "(a@x.de", "'a@x.de'", "“a@x.de”", "a@", "a@x.de b@x.de",
			"“a@x.de", "•a@x.de", "_a@x.de_", "a@x.de-", "[a@x.de]", `"a@x.de`, "a@x.de]", "a@.x.de", "a@x.de's", "a@x.de?subject=Hi"},
		false: {"1003", "order 7.", "a@localhost", "o'neil+shop@x-y.de", "Ann <ann@x.de>", "mailto:a@x.de", "zoë@xn--mller-kva.example", "a@[127.0.0.1]",
			"a@x.de#42", "a@x.de|2027", "a@col·legi.cat"},
	} {
		for _, text := range texts {
			if got := IsMalformedAddress(text); got != want {
				t.Errorf("IsMalformedAddress(%q) is %v", text, got)
			}
		}
	}
}
