package heddle

import (
	"encoding/json"
	"regexp"

	"github.com/heddle-io/heddle/internal/payload"
)

// These find where encoding/json and the standard types repeat their input.
var (
	quotedInput = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	numberInput = regexp.MustCompile(`(?s)unmarshal number .+ into Go `)
)

// unmarshalPayload is json.Unmarshal, but its error does not repeat a value. That error may become the one of a job,
// which is shown to people who may not read payloads. For a payload that the codecs have not decoded, it returns an ErrCodec.
func unmarshalPayload(raw []byte, into any) error {
	if err := payload.CheckDecoded(raw); err != nil {
		return err
	}
	err := json.Unmarshal(raw, into)
	if err == nil {
		return nil
	}
	return &decodeError{err}
}

// decodeError is an error of decoding whose text leaves out the values.
type decodeError struct{ cause error }

func (e *decodeError) Error() string {
	text := quotedInput.ReplaceAllString(e.cause.Error(), `"…"`)
	return numberInput.ReplaceAllString(text, "unmarshal number into Go ")
}

func (e *decodeError) Unwrap() error { return e.cause }
