package rows

import (
	"net/mail"
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/net/idna"

	"github.com/heddle-io/heddle/internal/campaign/email"
)

// Identity returns the one spelling of all ids that name the same row or person. Letter case does not count. Of a
// mail address, neither do a name, angle brackets, mailto: and whether the domain is written in punycode.
//
// Compare the results for both ids. A later release may know more spellings, but runs keep digests of results: so
// the result for a plain address or id must never change.
func Identity(id string) string {
	id = Fold(OriginalCell(id))
	if !strings.Contains(id, "@") {
		return id
	}
	address := bareAddress(id)
	if !IsAddress(address) {
		return id
	}
	at := strings.LastIndexByte(address, '@')
	domain := address[at+1:]
	if email.ASCII(domain) && !strings.Contains(domain, "xn--") {
		return address
	}
	readable, err := idna.Lookup.ToUnicode(domain)
	if err != nil {
		return address
	}
	return address[:at+1] + readable
}

// bareAddress removes what may stand around an address. The text is in lower case.
func bareAddress(text string) string {
	if !strings.ContainsAny(text, `<(:"`) {
		return text
	}
	if parsed, err := mail.ParseAddress(text); err == nil {
		return parsed.Address
	}
	// People write names that need quotes without them, as in Berg, Bo <bo@example.com>.
	if open := strings.IndexByte(text, '<'); open >= 0 && strings.HasSuffix(text, ">") {
		text = strings.TrimSpace(text[open+1 : len(text)-1])
	}
	link, isLink := strings.CutPrefix(text, "mailto:")
	if !isLink {
		return text
	}
	link, _, _ = strings.Cut(link, "?")
	address, err := url.PathUnescape(link)
	if err != nil {
		return link
	}
	return Fold(strings.TrimSpace(address))
}

// IsAddress reports whether a text looks like one mail address and nothing else.
func IsAddress(text string) bool {
	local, domain, _ := strings.Cut(text, "@")
	return local != "" && domain != "" && !strings.ContainsAny(local, " \t\n<>,;:") && !strings.ContainsAny(domain, " \t\n<>,;:@/")
}

// strayPunctuation matches what a sentence leaves around an address, and an empty part of a domain. It does not match
// all invalid addresses, because a row's ID can have the form ann@example.com#42.
var strayPunctuation = regexp.MustCompile(`^["\p{Ps}\p{Pi}\p{Pf}\p{Cf}•]|[^\pL\pM\pN\p{So}\]]$|@[^\[].*\]$|@\.|@.*(\.\.|['’?])`)

// IsMalformedAddress reports whether a text has an @ but is not exactly one address, as if it was copied together with
// the period that ends a sentence. Excluding such a text would protect nobody.
func IsMalformedAddress(text string) bool {
	address := Identity(text)
	return strings.Contains(text, "@") && (!IsAddress(address) || strayPunctuation.MatchString(address))
}

var (
	protectedStart  = regexp.MustCompile(`^'( *[\t=+\-@＝＋－＠])`)
	protectedInside = regexp.MustCompile(`([;\t\n][ "]*)'([=@]|[-+][\w.]*[(|=])`)
)

// OriginalCell returns a cell of a CSV export without the ' that keep a spreadsheet from computing it.
func OriginalCell(text string) string {
	if !strings.Contains(text, "'") {
		return text
	}
	return protectedInside.ReplaceAllString(protectedStart.ReplaceAllString(text, "$1"), "$1$2")
}
