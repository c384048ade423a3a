package placeholder

import (
	"encoding/json"
	"fmt"
	"html"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Values returns the value of a placeholder: a string, a json.RawMessage, a Later, or nil if there is none.
type Values func(*Ref) (any, error)

// Later stands in for a value that only the running job knows. It is neither escaped nor checked.
type Later string

// EmptyError is a placeholder without a value.
type EmptyError struct{ Ref *Ref }

func (e *EmptyError) Error() string {
	return fmt.Sprintf(`%s is empty or missing; to allow that, write ${%s.%s|or "text"}`, e.Ref, e.Ref.Source, e.Ref.Field)
}

// value is never nil or empty, unless the placeholder asks for that.
func (r *Ref) value(values Values) (any, error) {
	v, err := values(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	if raw, ok := v.(json.RawMessage); ok && (len(raw) == 0 || raw[0] == '"' || raw[0] == 'n') {
		var s string
		_ = json.Unmarshal(raw, &s) // null stays empty
		v = s
	}
	if s, ok := v.(string); v != nil && (!ok || s != "") {
		return v, nil
	}
	if !r.HasOr {
		return nil, &EmptyError{r}
	}
	return r.Or, nil
}

// place is where a text goes. It decides how values are escaped.
type place int

const (
	plain     place = iota
	oneLine         // a subject or a header
	inHTML          // the html of a mail
	inURL           // a List- header
	wholeURL        // the url of a call
	address         // a mail address, perhaps with a name
	typedJSON       // a placeholder that is all of the text keeps its type
)

// inLink matches HTML that ends inside the address of a link or an image, behind its beginning.
var inLink = regexp.MustCompile(`(?i)\s(href|src|action)\s*=\s*("[^"]+|'[^']+|[^\s"'>]+)$`)

// markLinks gives the filter url to the placeholders that are a part of an address in HTML.
func (t Text) markLinks() {
	var before string
	for _, p := range t {
		if p.Ref == nil {
			before += p.Literal
			before = before[max(0, len(before)-longest):]
			continue
		}
		if !p.Ref.Raw && inLink.MatchString(before) {
			p.Ref.URL = true
		}
		before += "x"
	}
}

func (t Text) fill(at place, values Values) (string, error) {
	if at == address && len(t.Refs()) > 0 {
		return t.fillAddress(values)
	}
	text, _, err := t.join(at, values)
	return text, err
}

// join also reports whether all values are known.
func (t Text) join(at place, values Values) (text string, known bool, err error) {
	var b strings.Builder
	known = true
	for _, p := range t {
		if p.Ref == nil {
			b.WriteString(p.Literal)
			continue
		}
		v, err := p.Ref.value(values)
		if err != nil {
			return "", false, err
		}
		switch v := v.(type) {
		case Later:
			known = false
			b.WriteString(string(v))
		case json.RawMessage:
			b.WriteString(p.Ref.escape(at, string(v)))
		case string:
			if at == inURL && !p.Ref.URL && !p.Ref.Raw && isWholeLink(b.String(), v) {
				b.WriteString(inBrackets.Replace(v))
			} else {
				b.WriteString(p.Ref.escape(at, v))
			}
		}
	}
	return b.String(), known, nil
}

var (
	linkScheme = regexp.MustCompile(`^(?i:https?://|mailto:)`)
	// inBrackets keeps a URL from ending early, and so from adding a second one.
	inBrackets = strings.NewReplacer("<", "%3C", ">", "%3E", " ", "%20", "\t", "%09", "\r", "%0D", "\n", "%0A")
)

// isWholeLink reports whether a value in a List- header is a URL of its own, and not a part of one that has begun.
func isWholeLink(before, value string) bool {
	before = strings.TrimRight(before, " ,")
	isBetweenLinks := before == "" || strings.HasSuffix(before, "<") || strings.HasSuffix(before, ">")
	return isBetweenLinks && linkScheme.MatchString(value)
}

var htmlBreaks = strings.NewReplacer("\r\n", "<br>", "\r", "<br>", "\n", "<br>")

func (r *Ref) escape(at place, s string) string {
	switch {
	case r.URL, !r.Raw && (at == inURL || at == wholeURL):
		return Percent(s)
	case r.Lines && r.Raw:
		return htmlBreaks.Replace(s)
	case r.Lines && r.inBody == inXML:
		return htmlBreaks.Replace(html.EscapeString(s))
	case r.Lines:
		return r.inBody.escape(htmlBreaks.Replace(html.EscapeString(s)))
	case r.Raw:
		return s
	case at == inHTML:
		return html.EscapeString(s)
	case at == oneLine:
		return strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return ' '
			}
			return r
		}, strings.ReplaceAll(s, "\r\n", "\n"))
	}
	if r.HasOr && s == r.Or { // The author of the file has written it for this place.
		return s
	}
	return r.inBody.escape(s)
}

// Percent encodes a value for any part of a URL.
func Percent(s string) string {
	if s == "." || s == ".." { // in a path they would lead elsewhere
		return strings.Repeat("%2E", len(s))
	}
	return strings.ReplaceAll(url.QueryEscape(s), "+", "%20")
}

var inQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// fillAddress fills "NAME <ADDRESS>" or "ADDRESS". No value can add a recipient.
func (t Text) fillAddress(values Values) (string, error) {
	name, rest := t.cutName()
	addr, known, err := rest.join(plain, values)
	addr = strings.TrimSpace(addr)
	if err != nil || !known && name == nil {
		return addr, err
	}
	if addr == "" || addr == "<>" { // by |or ""
		return "", nil
	}
	if known {
		if err := CheckAddress(addr); err != nil {
			return "", err
		}
	}
	shown, _, err := name.join(oneLine, values)
	shown = strings.TrimSpace(shown)
	if err != nil || shown == "" {
		return addr, err
	}
	if slices.ContainsFunc(name.Refs(), func(r *Ref) bool { return r.Raw }) {
		return shown + " " + addr, nil
	}
	return `"` + inQuotes.Replace(shown) + `" ` + addr, nil
}

// cutName returns what stands before the < of an address, without quotes around it, and the rest.
func (t Text) cutName() (name, rest Text) {
	for i, p := range slices.Backward(t) {
		at := strings.LastIndexByte(p.Literal, '<')
		if at < 0 {
			continue
		}
		name = append(slices.Clone(t[:i]), Part{Literal: strings.TrimRight(p.Literal[:at], " ")})
		first, last := &name[0], &name[len(name)-1]
		if strings.HasPrefix(first.Literal, `"`) && strings.HasSuffix(last.Literal, `"`) {
			first.Literal = first.Literal[1:]
			last.Literal = strings.TrimSuffix(last.Literal, `"`)
		}
		return name, append(Text{{Literal: p.Literal[at:]}}, t[i+1:]...)
	}
	return nil, t
}

// CheckAddress refuses what is not exactly one mail address. A domain without a dot counts as a typing error.
func CheckAddress(text string) error {
	a, err := mail.ParseAddress(text)
	if err == nil && !strings.ContainsFunc(text, unicode.IsControl) {
		domain := a.Address[strings.LastIndexByte(a.Address, '@')+1:]
		if strings.Contains(domain, ".") || domain == "localhost" {
			return nil
		}
	}
	if strings.HasPrefix(text, "<") && strings.HasSuffix(text, ">") {
		text = text[1 : len(text)-1]
	}
	return fmt.Errorf("%q is not a single email address such as ada@example.com", text)
}

// mayHaveScheme reports whether a URL can have a colon when it is filled. That of an encoded value does not count.
func (t Text) mayHaveScheme() bool {
	return slices.ContainsFunc(t, func(p Part) bool { return strings.Contains(p.Literal, ":") || p.Ref != nil && p.Ref.Raw })
}

// checkURL refuses a URL that no worker can call.
func (t Text) checkURL(values Values) error {
	text, known, err := t.join(wholeURL, values)
	if err != nil || !known && t.mayHaveScheme() {
		return err
	}
	if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" {
		return nil
	}
	if len(t.Refs()) > 0 {
		return fmt.Errorf("%q is not an http or https URL; if the scheme or host comes from a placeholder, add |raw to that placeholder", text)
	}
	return fmt.Errorf("%q is not an http or https URL", text)
}
