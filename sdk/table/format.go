package table

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// format is a number format such as #,##0.00;(#,##0.00), as ECMA-376 describes
// it in part 1, 18.8.31.
type format struct {
	// numbers are for positive numbers, negative ones and zero, unless they have
	// conditions.
	numbers []*section
	text    *section // nil if texts are shown as they are
}

// section is the part of a format between two semicolons.
type section struct {
	tokens []token
	// compare is the operator of a condition such as [<=100], or empty.
	compare string
	limit   float64
	// language is the number or the tag in [$-407] or [$-de-DE], in lower case.
	language string
	currency bool
	// identifies tells that it makes an identifier of a whole number.
	identifies bool
}

// token is a piece of a section.
type token struct {
	kind tokenKind
	text string
}

type tokenKind uint8

const (
	literal  tokenKind = iota
	digit              // 0, # or ?
	point              // before decimals
	comma              // between thousands
	percent            // multiplies by 100
	exponent           // E+ or E-
	slash              // of a fraction
	general            // General or @: the value itself
	timePart           // such as yyyy, [h] or am/pm, in lower case
	era                // g, e or b: the year in another calendar
)

// builtinCodes are the formats that a workbook does not spell out. The dates
// that depend on the computer are left out.
var builtinCodes = map[int]string{
	1: "0", 2: "0.00", 3: "#,##0", 4: "#,##0.00",
	5: "$#,##0;($#,##0)", 6: "$#,##0;($#,##0)", 7: "$#,##0.00;($#,##0.00)", 8: "$#,##0.00;($#,##0.00)",
	9: "0%", 10: "0.00%", 11: "0.00E+00", 12: "# ?/?", 13: "# ??/??",
	15: "d-mmm-yy", 16: "d-mmm", 17: "mmm-yy", 18: "h:mm AM/PM", 19: "h:mm:ss AM/PM", 20: "h:mm", 21: "h:mm:ss", 22: "yyyy-mm-dd hh:mm",
	37: "#,##0;(#,##0)", 38: "#,##0;(#,##0)", 39: "#,##0.00;(#,##0.00)", 40: "#,##0.00;(#,##0.00)",
	41: "#,##0;(#,##0);-", 42: "$#,##0;$(#,##0);$-", 43: "#,##0.00;(#,##0.00);-", 44: "$#,##0.00;$(#,##0.00);$-",
	45: "mm:ss", 46: "[h]:mm:ss", 47: "mm:ss.0", 48: "##0.0E+0",
}

// maxFormat bounds the code of a format, in bytes. Excel allows 255 characters.
const maxFormat = 1024

// piece matches what makes one token, or a semicolon.
var piece = regexp.MustCompile(`(?is)"[^"]*"?|[\\_*].|\[[^\]]*\]|general|am/pm|a/p|e[+-]|y+|m+|d+|h+|s+|.`)

// newFormat reads the code of a format. It returns nil if the format changes
// nothing.
func newFormat(code string) *format {
	if code == "" || code == "@" || strings.EqualFold(code, "general") || len(code) > maxFormat {
		return nil
	}
	s := &section{}
	f := &format{numbers: []*section{s}}
	for _, p := range piece.FindAllString(code, -1) {
		if p == ";" {
			s = &section{}
			f.numbers = append(f.numbers, s)
			continue
		}
		s.add(p)
	}
	if forText := slices.Contains(s.tokens, token{general, "@"}); forText || len(f.numbers) > 3 {
		f.numbers = f.numbers[:min(3, len(f.numbers)-1)]
		if forText && len(s.tokens) > 1 {
			f.text = s
		}
	}
	for _, s := range f.numbers {
		s.identifies = s.isIdentifier(len(f.numbers) > 1 && f.numbers[0].compare == "")
	}
	return f
}

var marks = map[string]tokenKind{
	"0": digit, "#": digit, "?": digit, ".": point, ",": comma, "%": percent, "e+": exponent, "e-": exponent,
	"/": slash, "@": general, "general": general, "am/pm": timePart, "a/p": timePart, "g": era, "e": era, "b": era,
}

// add appends a piece of the code.
func (s *section) add(p string) {
	lower := strings.ToLower(p)
	t := token{marks[lower], p}
	switch {
	case p[0] == '"':
		t.text = strings.Trim(p, `"`)
	case p[0] == '\\':
		t.text = p[1:]
	case p[0] == '_' || p[0] == '*': // they align the cells of a column
		return
	case t.kind == timePart || strings.Contains("ymdhs", lower[:1]) || elapsed.MatchString(p):
		t = token{timePart, lower}
	case p[0] == '[':
		t.text = s.bracket(strings.Trim(p, "[]"))
	}
	if t.kind == literal && strings.ContainsFunc(t.text, func(r rune) bool { return unicode.Is(unicode.Sc, r) }) {
		s.currency = true
	}
	if t.text != "" {
		s.tokens = append(s.tokens, t)
	}
}

// bracket takes in a condition, a colour or a currency with its language, and
// returns the text that it shows.
func (s *section) bracket(inside string) string {
	if rest, found := strings.CutPrefix(inside, "$"); found {
		symbol, language, _ := strings.Cut(rest, "-")
		s.language, s.currency = strings.ToLower(language), s.currency || symbol != ""
		return symbol
	}
	number := strings.TrimLeft(inside, "<=>")
	if limit, err := strconv.ParseFloat(strings.TrimSpace(number), 64); err == nil {
		s.compare, s.limit = inside[:len(inside)-len(number)], limit
	}
	return ""
}

func (s *section) has(kinds ...tokenKind) bool {
	return slices.ContainsFunc(s.tokens, func(t token) bool { return slices.Contains(kinds, t.kind) })
}

// pick returns the section for a number, or nil, and whether a minus goes
// before it. A section for negative numbers has its own sign.
func (f *format) pick(n float64) (s *section, minus bool) {
	for i, s := range f.numbers {
		compare, last := s.compare, i == len(f.numbers)-1
		switch {
		case compare != "":
		case last:
			return s, n < 0 && (i != 1 || f.numbers[0].compare != "")
		case i == 1:
			compare = "<"
		case len(f.numbers) == 2:
			compare = ">="
		default:
			compare = ">"
		}
		if n < s.limit && strings.Contains(compare, "<") || n > s.limit && strings.Contains(compare, ">") || n == s.limit && strings.Contains(compare, "=") {
			onlyNegative := (compare == "<" || compare == "<=") && s.limit <= 0
			return s, n < 0 && !onlyNegative
		}
	}
	return nil, false
}

// show returns a decimal number in this format. It reports false if it cannot.
func (f *format) show(number string, from1904 bool) (string, bool) {
	n, err := strconv.ParseFloat(number, 64)
	s, minus := f.pick(n)
	if err != nil || s == nil {
		return "", false
	}
	if s.has(timePart) {
		return s.showTime(n, from1904)
	}
	text, zero, ok := s.showNumber(strings.TrimPrefix(number, "-"))
	if minus && !zero {
		text = "-" + text
	}
	return text, ok
}

// around returns the section with a text in the place of General or @.
func (s *section) around(value string) string {
	var b strings.Builder
	for _, t := range s.tokens {
		if t.kind == general {
			t.text = value
		}
		b.WriteString(t.text)
	}
	return b.String()
}

// identifier returns a whole number as the format shows it, if that makes it a
// phone number, an invoice number or the like. The format may be nil.
func (f *format) identifier(number string) (string, bool) {
	if f == nil || !isDigits(number) {
		return "", false
	}
	n, err := strconv.ParseFloat(number, 64)
	s, _ := f.pick(n)
	if err != nil || s == nil || !s.identifies {
		return "", false
	}
	// A number that is too short for ###-#### is not a phone number. It would
	// also look negative.
	number = strings.TrimLeft(number, "0")
	rest := s.tokens[index(s.tokens, digit):]
	for ; len(rest) > 0 && rest[0].kind == digit; rest = rest[1:] {
		if rest[0].text == "0" || len(number) >= countDigits(rest) {
			return fillDigits(s.tokens, number, false), true
		}
	}
	return "", false
}

// thousands matches digits that are grouped by hand, as in # ##0. Each literal
// is written as a dash.
var thousands = regexp.MustCompile(`^(#{1,3}-)(#{2,3}-)*##0$`)

// isIdentifier reports whether the section pads a number with zeros, puts marks
// between its digits, or begins like +49 or INV-. A quantity is not an
// identifier: it has decimals, thousands, a currency, a unit or, if signed is
// set, another section for negative numbers.
func (s *section) isIdentifier(signed bool) bool {
	if s.currency || s.has(point, comma, percent, exponent, slash, general, timePart) {
		return false
	}
	var prefix, shape, pending string
	for _, t := range s.tokens {
		switch {
		case t.kind != digit:
			pending += t.text
			continue
		case shape == "":
			prefix = pending
		case pending != "":
			shape += "-"
		}
		shape, pending = shape+t.text, ""
	}
	unit := pending != "" && !strings.ContainsAny(pending[:1], "-/)")
	switch {
	case shape == "" || unit || thousands.MatchString(shape):
		return false
	case strings.Contains(shape[:len(shape)-1], "0") || strings.Contains(shape, "-"):
		return true
	}
	last, _ := utf8.DecodeLastRuneInString(prefix)
	return !signed && (strings.HasPrefix(prefix, "+") || unicode.IsDigit(last) || prefix != "-" && strings.ContainsRune("-/#_", last))
}
