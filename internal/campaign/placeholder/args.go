package placeholder

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Args are the arguments of a job with their placeholders. They are safe for concurrent use.
type Args struct {
	root  *value
	texts []*value
}

// value is a part of the arguments: a text, an object, a list, or other JSON.
type value struct {
	path  []string
	at    place
	text  Text
	open  json.Delim // of an object or a list
	keys  []string
	items []*value
	other json.RawMessage
}

// ParseArgs reads the JSON arguments of a kind. Its texts may have placeholders, its keys may not.
func ParseArgs(kind string, raw []byte) (*Args, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	a := &Args{}
	var err error
	a.root, err = a.parse(d, kind, nil)
	return a, err
}

func (a *Args) parse(d *json.Decoder, kind string, path []string) (*value, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	v := &value{path: path}
	switch token := token.(type) {
	case string:
		var faults []*SyntaxError
		v.text, faults = Parse(token)
		if len(faults) > 0 {
			return nil, v.fault(faults[0])
		}
		v.at = placeOf(kind, path)
		if v.at == inHTML {
			v.text.markLinks()
		}
		if kind == "smtp" && len(path) == 1 && slices.Contains(textFields[kind], path[0]) {
			v.text.markProse(v.at == inHTML)
		}
		if v.at == address {
			name, _ := v.text.cutName()
			for _, r := range name.Refs() {
				r.InName = true
			}
		}
		a.texts = append(a.texts, v)
	case json.Delim:
		for v.open = token; d.More(); {
			inner := path
			if token == '{' {
				key, err := d.Token()
				if err != nil {
					return nil, err
				}
				name, _ := key.(string)
				v.keys, inner = append(v.keys, name), append(slices.Clone(path), name)
			}
			item, err := a.parse(d, kind, inner)
			if err != nil {
				return nil, err
			}
			v.items = append(v.items, item)
		}
		_, err = d.Token()
	default:
		v.other, err = json.Marshal(token)
	}
	return v, err
}

var addressHeaders = []string{"from", "sender", "reply-to", "to", "cc", "disposition-notification-to", "return-receipt-to", "errors-to"}

func placeOf(kind string, path []string) place {
	if !Ready(kind) {
		return typedJSON
	}
	if len(path) == 0 {
		return plain
	}
	last := strings.ToLower(path[len(path)-1])
	switch kind + " " + path[0] {
	case "http url":
		return wholeURL
	case "http json":
		return typedJSON
	case "smtp html":
		return inHTML
	case "smtp from", "smtp to", "smtp cc", "smtp bcc", "smtp only", "smtp bounce_to":
		return address
	case "smtp subject", "http headers":
		return oneLine
	case "smtp headers":
		if strings.HasPrefix(last, "list-") {
			return inURL
		} else if slices.Contains(addressHeaders, last) {
			return address
		}
		return oneLine
	}
	return plain
}

func (v *value) fault(err error) error {
	if len(v.path) == 0 {
		return err
	}
	return fmt.Errorf("%s: %w", strings.Join(v.path, "."), err)
}

// Each calls a function with each placeholder and the keys that lead to it.
func (a *Args) Each(do func(path []string, r *Ref)) {
	for _, v := range a.texts {
		for _, r := range v.text.Refs() {
			do(v.path, r)
		}
	}
}

// Check returns the error that Fill would, or that of a URL that cannot be called. Its cost does not depend on
// the length of the texts.
func (a *Args) Check(values Values) error {
	for _, v := range a.texts {
		if err := v.check(values); err != nil {
			return v.fault(err)
		}
	}
	return nil
}

func (v *value) check(values Values) error {
	switch v.at {
	case wholeURL:
		return v.text.checkURL(values)
	case address:
		text, err := v.text.fill(address, values)
		if err == nil && text == "" && v.path[0] == "to" {
			return errors.New("the address is empty")
		}
		return err
	}
	for _, p := range v.text {
		if p.Ref != nil {
			if _, err := p.Ref.value(values); err != nil {
				return err
			}
		}
	}
	return nil
}

// Fill returns the finished arguments.
func (a *Args) Fill(values Values) ([]byte, error) {
	return a.root.fill(values)
}

// fill returns nil for an address that is left out.
func (v *value) fill(values Values) ([]byte, error) {
	switch {
	case v.other != nil:
		return v.other, nil
	case v.open != 0:
		return v.fillItems(values)
	case v.at == typedJSON && len(v.text) == 1 && v.text[0].Ref != nil && !v.text[0].Ref.URL && !v.text[0].Ref.Lines:
		whole, err := v.text[0].Ref.value(values)
		if err != nil {
			return nil, v.fault(err)
		}
		return JSON(whole), nil
	}
	text, err := v.text.fill(v.at, values)
	if err != nil {
		return nil, v.fault(err)
	}
	if text == "" && v.at == address {
		return nil, nil
	}
	return JSON(text), nil
}

func (v *value) fillItems(values Values) ([]byte, error) {
	out := []byte{byte(v.open)}
	for i, item := range v.items {
		filled, err := item.fill(values)
		if err != nil {
			return nil, err
		}
		if filled == nil {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		if v.open == '{' {
			out = append(append(out, JSON(v.keys[i])...), ':')
		}
		out = append(out, filled...)
	}
	if v.open == '{' {
		return append(out, '}'), nil
	}
	return append(out, ']'), nil
}

// JSON encodes a value that has a JSON form. Unlike json.Marshal, it does not make six bytes of each < of a letter.
func JSON(v any) []byte {
	needsEscape := func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }
	if text, isText := v.(string); isText && !strings.ContainsFunc(text, needsEscape) { // as most keys and cells are
		return []byte(`"` + text + `"`)
	}
	encoded, err := jsonv2.Marshal(v, jsonOptions)
	if err != nil {
		panic(err)
	}
	return encoded
}

var jsonOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
