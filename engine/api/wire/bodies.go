package wire

import "encoding/json"

// Args picks the arguments of a job, given as bytes or as JSON text, and checks their size.
func (l Limits) Args(args []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("args", args, text)
}

// Result picks the result of a job, given as bytes or as JSON text, and checks
// its size.
func (l Limits) Result(result []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("result", result, text)
}

// Value picks what is sent with a signal, given as bytes or as JSON text, and checks its
// size.
func (l Limits) Value(value []byte, text string) ([]byte, error) {
	return l.bytesOrJSON("value", value, text)
}

// bytesOrJSON gives what one of two fields holds: name, bytes as they are, and
// name_json, JSON as text.
func (l Limits) bytesOrJSON(name string, raw []byte, text string) ([]byte, error) {
	if text == "" {
		return raw, l.checkBodySize(name, len(raw))
	}
	field := name + "_json"
	if len(raw) > 0 {
		return nil, invalid(field, "is set, but so is %s; set only one of them", name)
	}
	if err := l.checkBodySize(field, len(text)); err != nil {
		return nil, err
	}
	body := []byte(text)
	if !json.Valid(body) {
		return nil, invalid(field, "%q is not JSON", clipForError(text))
	}
	return body, nil
}

// checkBodySize checks the size of arguments or a result.
func (l Limits) checkBodySize(field string, size int) error {
	if size > l.MaxBody {
		return invalid(field, "%d bytes are over the limit of %d", size, l.MaxBody)
	}
	return nil
}
