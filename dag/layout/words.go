package layout

import "strings"

// wordSeparators are the characters between the words of a name. The admin page uses the same ones.
const wordSeparators = "._-/: "

// endsWord reports whether a word of a name can end before the byte at i.
func endsWord(name string, i int) bool {
	return i == len(name) || strings.IndexByte(wordSeparators, name[i]) >= 0
}

// firstWords returns the first n words of a name, with the separators between them.
func firstWords(name string, n int) string {
	if n == 0 {
		return ""
	}
	for i := 1; i < len(name); i++ {
		if endsWord(name, i) && !endsWord(name, i-1) {
			n--
			if n == 0 {
				return name[:i]
			}
		}
	}
	return name
}

// sharedWords finds the words with which several names begin.
type sharedWords struct {
	words    string
	hasNames bool
	differ   bool // the names are not all the same
}

func (s *sharedWords) add(name string) {
	if !s.hasNames {
		s.words = name
		s.hasNames = true
		return
	}
	if name == s.words {
		return
	}
	s.differ = true
	n := 0
	for n < len(name) && n < len(s.words) && name[n] == s.words[n] {
		n++
	}
	for n > 0 && (!endsWord(name, n) || !endsWord(s.words, n)) {
		n--
	}
	s.words = strings.TrimRight(s.words[:n], wordSeparators)
}

// label returns the shared words, followed by "…" if the names go on. It returns "" if there are none,
// or if they begin with a digit, as dates and ids do: those are the same only by chance.
func (s *sharedWords) label() string {
	switch {
	case !s.differ:
		return s.words
	case s.words == "" || isDigit(s.words[0]):
		return ""
	}
	return strings.TrimSuffix(s.words, "…") + "…"
}
