// Package approval has the rules of what people are asked before a workflow goes on: what
// a question may be, and which answers fit it. It also decides which signal or decision a wait takes.
// The SDK, the engine and sdktest share these rules.
package approval

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// Bounds of a question.
const (
	maxBytes   = 8 << 10 // of its text, and of a value
	maxFields  = 50
	maxChoices = 200
)

// Fault says what is wrong with a field of a question or an answer.
type Fault struct{ Field, Problem string }

// Error gives "field: problem".
func (f *Fault) Error() string { return f.Field + ": " + f.Problem }

func invalid(field, format string, args ...any) error {
	return &Fault{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// within puts the field of a fault into another one.
func within(field string, err error) error {
	var f *Fault
	if errors.As(err, &f) {
		return &Fault{Field: strings.TrimSuffix(field+"."+f.Field, "."), Problem: f.Problem}
	}
	return err
}

func text(field, s string, most int) error {
	switch {
	case len(s) > most:
		return invalid(field, "%d bytes are over the limit of %d", len(s), most)
	case !utf8.ValidString(s) || strings.ContainsRune(s, 0):
		return invalid(field, "%q is not valid UTF-8, or contains a zero byte", short(s))
	}
	return nil
}

func needed(field, s string) error {
	if strings.TrimSpace(s) == "" {
		return invalid(field, "is empty")
	}
	return text(field, s, bounds.Text)
}

// Encode checks a question and returns it as the arguments of its job. A wrong one is a
// *Fault.
func Encode(q *heddlev1.Question) ([]byte, error) {
	if err := needed("title", q.GetTitle()); err != nil {
		return nil, err
	}
	if err := text("text", q.GetText(), maxBytes); err != nil {
		return nil, err
	}
	if n := len(q.GetFields()); n > maxFields {
		return nil, invalid("fields", "%d fields are over the limit of %d", n, maxFields)
	}
	names := map[string]bool{}
	for i, f := range q.GetFields() {
		at := fmt.Sprintf("fields[%d]", i)
		if err := field(f); err != nil {
			return nil, within(at, err)
		}
		if names[f.GetName()] {
			return nil, invalid(at+".name", "%q is already the name of an earlier field", f.GetName())
		}
		names[f.GetName()] = true
	}
	body, err := protojson.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("encode a question: %w", err)
	}
	var plain bytes.Buffer // protojson varies its spaces
	if err := json.Compact(&plain, body); err != nil {
		return nil, fmt.Errorf("encode a question: %w", err)
	}
	return plain.Bytes(), nil
}

func field(f *heddlev1.Field) error {
	if err := needed("name", f.GetName()); err != nil {
		return err
	}
	if err := text("label", f.GetLabel(), bounds.Text); err != nil {
		return err
	}
	if err := text("value", f.GetValue(), maxBytes); err != nil {
		return err
	}
	if _, ok := heddlev1.FieldType_name[int32(f.GetType())]; !ok {
		return invalid("type", "%d is not a field type", f.GetType())
	}
	if n := len(f.GetChoices()); n > maxChoices {
		return invalid("choices", "%d choices are over the limit of %d", n, maxChoices)
	}
	if len(f.GetChoices()) > 0 && f.GetType() != heddlev1.FieldType_FIELD_TYPE_UNSPECIFIED {
		return invalid("choices", "only a text field can have choices; remove the choices, or remove the field's type")
	}
	for i, c := range f.GetChoices() {
		if err := needed(fmt.Sprintf("choices[%d]", i), c); err != nil {
			return err
		}
	}
	if f.GetValue() != "" {
		if _, err := answer(f, f.GetValue()); err != nil {
			return within("value", err)
		}
	}
	return nil
}

// Read returns the question in the arguments of a job.
func Read(args []byte) (*heddlev1.Question, error) {
	q := &heddlev1.Question{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(args, q); err != nil {
		return nil, fmt.Errorf("read a question: %w", err)
	}
	return q, nil
}

// Values checks what somebody has filled in, as a JSON object, and returns it. A wrong value
// is a *Fault.
func Values(q *heddlev1.Question, text string) (map[string]any, error) {
	given := map[string]any{}
	if text != "" {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&given); err != nil || d.More() {
			return nil, invalid("values_json", "%q is not a JSON object", short(text))
		}
	}
	values := map[string]any{}
	for _, f := range q.GetFields() {
		v, ok := given[f.GetName()]
		delete(given, f.GetName())
		if !ok || v == nil || v == "" {
			v = nil
		} else {
			var err error
			v, err = answer(f, v)
			if err != nil {
				return nil, within("values_json."+f.GetName(), err)
			}
		}
		if f.GetRequired() && (v == nil || v == false) {
			return nil, invalid("values_json."+f.GetName(), "is empty; %s has to be filled in", label(f))
		}
		if v != nil {
			values[f.GetName()] = v
		}
	}
	for name := range given {
		return nil, invalid("values_json", "the approval form has no field %q", name)
	}
	return values, nil
}

func label(f *heddlev1.Field) string {
	if f.GetLabel() != "" {
		return strconv.Quote(f.GetLabel())
	}
	return strconv.Quote(f.GetName())
}

// answer is the value of a field. Numbers and yes or no may also come as text.
func answer(f *heddlev1.Field, v any) (any, error) {
	s, isText := v.(string)
	switch f.GetType() {
	case heddlev1.FieldType_FIELD_TYPE_NUMBER:
		if n, ok := v.(json.Number); ok {
			return n, nil
		}
		s = strings.TrimSpace(s)
		if isText && json.Valid([]byte(s)) && strings.Trim(s, "+-0123456789.eE") == "" {
			return json.Number(s), nil
		}
		return nil, invalid("", "%v is not a number", quoted(v))
	case heddlev1.FieldType_FIELD_TYPE_YES_NO:
		switch v {
		case true, "true", "yes":
			return true, nil
		case false, "false", "no":
			return false, nil
		}
		return nil, invalid("", "%v is not true or false", quoted(v))
	}
	switch {
	case !isText:
		return nil, invalid("", "%v is not a string", quoted(v))
	case len(f.GetChoices()) > 0 && !slices.Contains(f.GetChoices(), s):
		return nil, invalid("", "%q is not one of %s", short(s), strings.Join(f.GetChoices(), ", "))
	}
	return s, text("", s, maxBytes)
}

func quoted(v any) string {
	b, _ := json.Marshal(v) // it comes from JSON
	return short(string(b))
}

// short cuts what somebody has written, for an error.
func short(s string) string {
	if r := []rune(s); len(r) > 80 {
		return string(r[:80]) + "…"
	}
	return s
}

// Decision is the result of an approval.
type Decision struct {
	By     string         `json:"by"`
	At     time.Time      `json:"at"`
	Note   string         `json:"note,omitempty"`
	Values map[string]any `json:"values,omitempty"`
}

// ErrRejectionIsFinal is why a rejected approval cannot be counted as succeeded.
var ErrRejectionIsFinal = errors.New("somebody has rejected this approval, so it cannot count as succeeded; " +
	"to ask for a new decision, retry it, and to accept the rejection, resolve it (give-up)")

// Rejected is the error of an approval to which somebody has said no.
func Rejected(by, reason string) string {
	if by == "" || by == "anonymous" {
		return "rejected: " + reason
	}
	return "rejected by " + by + ": " + reason
}
