package wire

import "google.golang.org/protobuf/proto"

// known refuses a message with fields of a newer version. In what is submitted, a field
// that is passed over may mean that a job starts too early, or twice.
func known(m proto.Message) error {
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		return invalid("", "has a field that this engine does not know; upgrade all engines of the cluster, or leave out what is new")
	}
	return nil
}

// CheckKnownFields refuses a message with fields of a newer version.
func CheckKnownFields(m proto.Message) error { return known(m) }
