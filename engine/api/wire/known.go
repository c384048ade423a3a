package wire

import (
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// CheckKnownFields refuses a message that has fields of a newer release. Ignoring such a field in a
// submission could make a job start too early, or twice. It does not look into nested messages.
func CheckKnownFields(m proto.Message) error {
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		return Invalid("", errtext.UnknownField+"; upgrade all engines of the cluster, or omit the new field")
	}
	return nil
}
