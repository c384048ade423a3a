package submission

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// DecodeDelivery reads a body of the table outbox, which has the same two forms as that of a submission.
func DecodeDelivery(body []byte) (*heddlev1.Delivery, error) {
	d := &heddlev1.Delivery{}
	if !IsJSON(body) {
		return d, proto.Unmarshal(body, d)
	}
	err := protojson.Unmarshal(body, d)
	compact(d.GetMessage().GetStart().GetFlow())
	return d, err
}
