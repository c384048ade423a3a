package tables

import (
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// DecodeCall decodes the columns body and notes of the table calls. notes may be nil. The call that it returns is never
// nil, but may be incomplete after an error.
func DecodeCall(body, notes []byte) (*heddlev1.Call, error) {
	c := &heddlev1.Call{}
	if err := proto.Unmarshal(body, c); err != nil || notes == nil {
		return c, err
	}
	c.Notes = &heddlev1.CallNotes{}
	return c, proto.Unmarshal(notes, c.Notes)
}
