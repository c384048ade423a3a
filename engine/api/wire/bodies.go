package wire

import (
	"encoding/json"
	"errors"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// Args returns the arguments of a job from whichever of the fields args and args_json is set, and
// checks their size.
func (l Limits) Args(args []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("args", args, text)
}

// Result is like Args, for the fields result and result_json.
func (l Limits) Result(result []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("result", result, text)
}

// Value is like Args, for the fields value and value_json of a signal or a message.
func (l Limits) Value(value []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("value", value, text)
}

// bytesOrJSON returns a body that a message can have in two forms: as bytes in the field called
// name, or as text in name_json. People who write JSON by hand use the second, to avoid base64.
func (l Limits) bytesOrJSON(name string, raw []byte, text string) ([]byte, error) {
	if text == "" {
		return raw, l.checkBodySize(name, len(raw))
	}
	field := name + "_json"
	if len(raw) > 0 {
		return nil, Invalid(field, "cannot be combined with %s; set only one of them", name)
	}
	if err := l.checkBodySize(field, len(text)); err != nil {
		return nil, err
	}
	body := []byte(text)
	if !json.Valid(body) {
		// The text is not quoted, because the refusal of a submission from the inbox is logged, and shown to viewers.
		syntax := &json.SyntaxError{}
		errors.As(json.Unmarshal(body, new(json.RawMessage)), &syntax)
		return nil, Invalid(field, "is not JSON; look at byte %d of its %d", syntax.Offset, len(body))
	}
	return body, nil
}

// checkBodySize checks the size in bytes of arguments, a result or another body.
func (l Limits) checkBodySize(field string, size int) error {
	if size > l.MaxBody {
		return Invalid(field, "%d bytes are "+errtext.OverLimit+" of %d", size, l.MaxBody)
	}
	return nil
}
