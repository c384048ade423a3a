package tables

import (
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// DecodeCall returns the call with these columns of the table calls. If notes is nil, the call has none.
func DecodeCall(body, notes []byte) (*heddlev1.Call, error) {
	c := &heddlev1.Call{}
	if err := proto.Unmarshal(body, c); err != nil || notes == nil {
		return c, err
	}
	c.Notes = &heddlev1.CallNotes{}
	return c, proto.Unmarshal(notes, c.Notes)
}
