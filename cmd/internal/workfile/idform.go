package workfile

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// idForm is what an id looks like. An id of a form that no row has cannot match. The forms are bits of a set.
type idForm uint8

const (
	addressForm idForm = 1 << iota
	numberForm         // only digits
	codeForm           // digits and more
	wordForm
)

func formOf(identity string) idForm {
	switch {
	case IsAddress(identity):
		return addressForm
	case plainNumber(identity) != "":
		return numberForm
	case strings.ContainsFunc(identity, unicode.IsDigit):
		return codeForm
	}
	return wordForm
}

var (
	wholeNumber = regexp.MustCompile(`^['+]*(\d+|\d{1,3}(?:[,.' ]\d{3})+)(?:[.,]00?)?$`)
	exponential = regexp.MustCompile(`^(\d)[.,](\d+)e\+?(\d+)$`)
	rounded     = regexp.MustCompile(`^'?\d(?:[.,]\d+)?[eE]\+\d+$`)
	separators  = strings.NewReplacer(",", "", ".", "", "'", "", " ", "")
)

// plainNumber returns a whole number without what spreadsheets add and drop, as in 00042, +42, 42.0 and 1,042. It
// returns an empty text for other ids, and for a number such as 1.23457e+11 that has lost digits.
func plainNumber(identity string) string {
	digits := identity
	if strings.Contains(identity, "@") {
		return ""
	}
	if strings.Trim(identity, "0123456789") != "" {
		digits = formattedDigits(norm.NFKC.String(identity))
	}
	if digits == "" {
		return ""
	}
	return cmp.Or(strings.TrimLeft(digits, "0"), "0")
}

func formattedDigits(text string) string {
	if found := wholeNumber.FindStringSubmatch(text); found != nil {
		return separators.Replace(found[1])
	}
	found := exponential.FindStringSubmatch(text)
	if found == nil {
		return ""
	}
	exponent, err := strconv.Atoi(found[3])
	if decimals := found[2]; err == nil && exponent <= len(decimals) && strings.Trim(decimals[exponent:], "0") == "" {
		return found[1] + decimals[:exponent]
	}
	return ""
}

// PlainNumber returns the one spelling of ids such as 42, 0042 and 42.0, or an empty text if the id is not a whole number.
func PlainNumber(id string) string { return plainNumber(Identity(id)) }

// isRounded reports whether an id is a long number of which a spreadsheet has dropped digits, such as 5.12346E+12.
func isRounded(id string) bool {
	return strings.Contains(id, "+") && rounded.MatchString(id) && PlainNumber(id) == ""
}

// whyRounded says what is wrong with such an id.
func whyRounded(id, column string) string {
	return fmt.Sprintf("the id %q is a number that a spreadsheet has rounded; export the list again, and import the column %q as text", id, column)
}
