package email

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/mail"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Addresses is a list in which, in JSON, one value may stand for a list of one.
type Addresses []string

// UnmarshalJSON reads one address or a list.
func (a *Addresses) UnmarshalJSON(raw []byte) error {
	var one string
	if raw[0] == '"' && json.Unmarshal(raw, &one) == nil {
		*a = Addresses{one}
		return nil
	}
	if json.Unmarshal(raw, (*[]string)(a)) != nil {
		return fmt.Errorf("%s is not an address or a list of addresses; check the fields \"to\", \"cc\", \"bcc\" and \"only\"", textcut.Excerpt(string(raw)))
	}
	return nil
}

// Envelope says who a mail is from and whom it goes to.
type Envelope struct {
	From   *mail.Address
	to, cc []*mail.Address
	Rcpts  []string // everybody, once; those of to come first
	// Readers is how many of Rcpts are in to, or 0 if the mail goes only to some of to.
	Readers int
	Bounce  string // where bounces go; empty: nowhere
}

// Defaults are the addresses in the settings of a mailer, for messages that name none.
type Defaults struct{ From, BounceTo string }

// Envelope checks the addresses of a letter.
func (d Defaults) Envelope(l Message) (e Envelope, err error) {
	e.From, err = ParseAddress("from", cmp.Or(l.From, d.From))
	if err != nil {
		return e, err
	}
	e.Bounce, err = d.BounceAddress(l, e.From)
	if err != nil {
		return e, err
	}
	only := make(map[string]bool)
	for _, text := range l.Only {
		a, err := ParseAddress("only", text)
		if err != nil {
			return e, err
		}
		only[a.Address] = true
	}
	var bcc []*mail.Address
	seen := make(map[string]bool)
	for _, list := range []struct {
		field string
		texts []string
		into  *[]*mail.Address
	}{{"to", l.To, &e.to}, {"cc", l.Cc, &e.cc}, {"bcc", l.Bcc, &bcc}} {
		for _, text := range list.texts {
			if list.field != "to" && strings.TrimSpace(text) == "" { // an empty cell: no copy
				continue
			}
			a, err := ParseAddress(list.field, text)
			if err != nil {
				return e, err
			}
			*list.into = append(*list.into, a)
			if !seen[a.Address] && (len(only) == 0 || only[a.Address]) {
				e.Rcpts = append(e.Rcpts, a.Address)
			}
			seen[a.Address] = true
		}
		if list.field == "to" && len(e.Rcpts) == len(seen) {
			e.Readers = len(seen)
		}
	}
	switch {
	case len(seen) == 0:
		return e, errors.New("to, cc and bcc: all are empty; name at least one recipient")
	case len(e.Rcpts) == 0:
		return e, errors.New("only: none of these addresses is in the \"to\", \"cc\" or \"bcc\" field, so the email has no recipient")
	}
	return e, nil
}

// BounceAddress returns the sender of the envelope.
func (d Defaults) BounceAddress(l Message, from *mail.Address) (string, error) {
	field, text := "bounce_to", cmp.Or(l.BounceTo, d.BounceTo)
	if path := strings.TrimSpace(l.Header("Return-Path")); path != "" {
		if l.BounceTo != "" {
			return "", errors.New("set bounce_to or the header Return-Path, not both")
		}
		field, text = "headers: Return-Path", path
	}
	switch text {
	case "":
		return from.Address, nil
	case "<>":
		return "", nil
	}
	a, err := ParseAddress(field, text)
	if err != nil {
		return "", err
	}
	return a.Address, nil
}

// ParseAddress reads "Zoë <zoe@example.org>" or "zoe@example.org". A domain with
// other than ASCII letters is written as all mail servers know it.
func ParseAddress(field, text string) (*mail.Address, error) {
	a, err := mail.ParseAddress(repairAddress(OneLine(text)))
	if err != nil && strings.Contains(text, ",") && !strings.Contains(text, `"`) {
		return nil, fmt.Errorf("%s: %q: %w; write one address, and put a name that contains a comma in double quotes", field, text, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %q: %w", field, text, err)
	}
	keepParentheses(a, text)
	if len(text) > wordLimit/2 && slices.ContainsFunc(strings.Fields(a.String()), tooLong) {
		return nil, fmt.Errorf("%s: %q has a word of more than %d bytes, which mail servers reject", field, textcut.Excerpt(text), wordLimit)
	}
	return a, plainDomain(field, a)
}

// nameWithParentheses matches an unquoted name such as Tea Shop (UK). RFC 5322 takes the parentheses for a comment, which
// net/mail drops, but people mean them as a part of the name.
var nameWithParentheses = regexp.MustCompile(`^([^"<>@\\]*\([^"<>@\\]*)<[^<>]*>\s*$`)

// keepParentheses completes the name of an address that was parsed from the text.
func keepParentheses(a *mail.Address, text string) {
	if !strings.Contains(text, "(") || strings.Contains(text, "=?") {
		return
	}
	if found := nameWithParentheses.FindStringSubmatch(OneLine(text)); found != nil {
		a.Name = strings.TrimSpace(found[1])
	}
}

var encodedWord = regexp.MustCompile(`=\?utf-8\?q\?[^? ]*\?=`)

// repairAddress corrects what mail.Address.String writes but mail.ParseAddress refuses: a backslash in an encoded name,
// and spaces after the address.
func repairAddress(text string) string {
	if rest, ok := strings.CutSuffix(text, ">"); ok {
		text = strings.TrimSpace(rest) + ">"
	}
	if !strings.Contains(text, "=?") {
		return text
	}
	return encodedWord.ReplaceAllStringFunc(text, func(word string) string { return strings.ReplaceAll(word, `\`, "=5C") })
}

func plainDomain(field string, a *mail.Address) error {
	at := strings.LastIndexByte(a.Address, '@')
	if ASCII(a.Address[at+1:]) {
		return nil
	}
	domain, err := idna.Lookup.ToASCII(a.Address[at+1:])
	if err != nil {
		return fmt.Errorf("%s: %q: %w", field, a.Address, err)
	}
	a.Address = a.Address[:at+1] + domain
	return nil
}

// ASCII reports whether a text has only ASCII characters.
func ASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > 127 })
}

// ASCII reports whether every mail server can handle all the addresses.
func (e Envelope) ASCII() bool {
	return ASCII(e.From.Address) && ASCII(e.Bounce) && !slices.ContainsFunc(slices.Concat(e.to, e.cc), func(a *mail.Address) bool { return !ASCII(a.Address) }) &&
		!slices.ContainsFunc(e.Rcpts, func(a string) bool { return !ASCII(a) })
}
