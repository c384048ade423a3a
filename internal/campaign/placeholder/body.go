package placeholder

import (
	"html"
	"regexp"
	"slices"
	"strings"
)

// bodyPlace is where a cell lies in the body of a call. It decides how the cell is escaped.
type bodyPlace int

const (
	asItIs       bodyPlace = iota // outside a body, as the whole body or a whole JSON value, or in a body without a syntax
	inFormValue                   // directly after the = of a form's field
	inJSONString                  // between the quotes of a JSON string
	inXML                         // in the text of an element, or in an attribute
	inCDATA                       // in a CDATA section of XML
	unclear                       // the value may be meant as syntax, so it stays as it is
)

func (at bodyPlace) escape(s string) string {
	switch at {
	case inFormValue:
		return Percent(s)
	case inJSONString:
		quoted := JSON(s)
		return string(quoted[1 : len(quoted)-1])
	case inXML:
		return html.EscapeString(s)
	case inCDATA:
		return strings.ReplaceAll(s, "]]>", "]]]]><![CDATA[>")
	default:
		return s
	}
}

// EscapeCells lets Fill escape the cells in the body of a call for their places, by the call's Content-Type. Call it
// before the arguments are shared.
func (a *Args) EscapeCells() {
	var body Text
	contentType := ""
	for _, v := range a.texts {
		switch strings.ToLower(strings.Join(v.path, " ")) {
		case "body":
			body = v.text
		case "headers content-type":
			contentType, _, _ = strings.Cut(strings.ToLower(v.text.outline()), ";")
		}
	}
	outline := strings.TrimSpace(body.outline())
	if outline == standIn { // The value is the whole body.
		return
	}
	placeAfter := bodySyntax(strings.TrimSpace(contentType), outline)
	for i, p := range body {
		if p.Ref == nil || p.Ref.Raw || p.Ref.URL {
			continue
		}
		at := placeAfter(body[:i].outline())
		isEscapedByLines := p.Ref.Lines && at == inXML
		if p.Ref.Source == Row {
			p.Ref.inBody = at
		} else if at != asItIs && !isEscapedByLines && p.Ref.isOutsideText() {
			p.Ref.inBody = unclear
		}
	}
}

// isOutsideText reports whether the placeholder is an input, or a part of a result that can be any text.
func (r *Ref) isOutsideText() bool {
	isNumber := r.Field == "status" || r.Field == "ms" || r.Field == "rows" || slices.Contains(CountFields, r.Field)
	return r.Source == Input || !slices.Contains(Sources, r.Source) && !isNumber
}

// EscapesCells reports whether EscapeCells has found a cell to escape.
func (a *Args) EscapesCells() (found bool) {
	a.Each(func(_ []string, r *Ref) { found = found || r.inBody != asItIs && r.inBody != unclear })
	return found
}

// standIn takes the place of each value in an outline.
const standIn = "\x00"

// outline returns the text with standIn for each placeholder.
func (t Text) outline() string {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.Literal)
		if p.Ref != nil {
			b.WriteString(standIn)
		}
	}
	return b.String()
}

// hasSyntax matches the beginning of JSON, XML or a form.
var hasSyntax = regexp.MustCompile(`^([{\[<]|[\w.\[\]-]+=)`)

// bodySyntax returns a function that finds the place of a value from the outline of what comes before it.
func bodySyntax(contentType, outline string) func(before string) bodyPlace {
	switch {
	case contentType == "application/x-www-form-urlencoded":
		return placeInForm
	case strings.Contains(contentType, "json"):
		return placeInJSON
	case strings.HasSuffix(contentType, "xml"):
		return placeInXML
	case (contentType == "" || strings.Contains(contentType, standIn)) && hasSyntax.MatchString(outline):
		return placeWithoutType
	}
	return func(string) bodyPlace { return asItIs }
}

func placeWithoutType(before string) bodyPlace {
	if placeInJSON(before) == asItIs {
		return asItIs
	}
	return unclear
}

var (
	beforeFormValue = regexp.MustCompile(`(^|&)[^&=]+=$`)
	beforeJSONValue = regexp.MustCompile(`(?s)^\s*(\[|[{\[].*[:,\[])\s*$`)
)

func placeInForm(before string) bodyPlace {
	if beforeFormValue.MatchString(before) {
		return inFormValue
	}
	return unclear
}

var withoutJSONEscapes = strings.NewReplacer(`\\`, "", `\"`, "")

func placeInJSON(before string) bodyPlace {
	if strings.Count(withoutJSONEscapes.Replace(before), `"`)%2 == 1 {
		return inJSONString
	}
	if beforeJSONValue.MatchString(before) {
		return asItIs
	}
	return unclear
}

var (
	// inOpenTag matches XML that ends inside a tag, but outside the quotes of its attributes.
	inOpenTag = regexp.MustCompile(`<([^<>"']|"[^"]*"|'[^']*')*$`)
	// notAnElement matches a whole comment, CDATA section, declaration or instruction.
	notAnElement = regexp.MustCompile(`(?s)<!--.*?-->|<!\[CDATA\[.*?\]\]>|<(\?|![A-Z])[^>]*>`)
)

func placeInXML(before string) bodyPlace {
	before = notAnElement.ReplaceAllString(before, "")
	openElements := strings.Count(before, "<") - 2*strings.Count(before, "</") - strings.Count(before, "/>")
	switch {
	case strings.Contains(before, "<![CDATA["):
		return inCDATA
	case openElements <= 0, inOpenTag.MatchString(before), strings.Contains(before, "<!"), strings.Contains(before, "<?"):
		return unclear
	}
	return inXML
}

// Unescaped returns the values in the body of a call that may need escaping but get none. Those are inputs and results,
// which released files may have encoded already, and the cells whose place is unclear.
func (a *Args) Unescaped() (refs []*Ref) {
	a.Each(func(_ []string, r *Ref) {
		isListed := func(other *Ref) bool { return other.String() == r.String() }
		if r.inBody == unclear && !slices.ContainsFunc(refs, isListed) {
			refs = append(refs, r)
		}
	})
	return refs
}
