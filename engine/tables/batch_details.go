package tables

import (
	"encoding/binary"

	"github.com/heddle-io/heddle/dag"
)

// The column details of batches and workflows has the options and counts that most batches lack, so that those pay
// nothing for them. It is a list of unsigned varints, in the order of detailsOf, without the zeros at its end.
// A later release may add to the end of the list.

// The bits of the first number.
const (
	detailFailFast int32 = 1 << iota
	detailFailedFast
)

func detailsOf(batch *dag.Node, bits *int32) [12]*int32 {
	return [...]*int32{
		bits, &batch.Concurrency, &batch.NumPlaced, &batch.NumQueued, (*int32)(&batch.QueuedFrom),
		&batch.Producers.Total, &batch.Producers.Ended, &batch.Producers.Failed, &batch.Producers.Cancelled,
		&batch.NumSelfSkipped, &batch.NumStopped, &batch.Incoming,
	}
}

// EncodeDetails returns the column details of a batch. It is nil if the batch has none.
func EncodeDetails(batch *dag.Node) []byte {
	var bits int32
	if batch.FailFast {
		bits |= detailFailFast
	}
	if batch.FailedFast {
		bits |= detailFailedFast
	}
	all := detailsOf(batch, &bits)
	values := all[:]
	for len(values) > 0 && *values[len(values)-1] == 0 {
		values = values[:len(values)-1]
	}
	var encoded []byte
	for _, value := range values {
		encoded = binary.AppendUvarint(encoded, uint64(*value))
	}
	return encoded
}

// DecodeDetails sets the fields of a batch that its column details has.
func DecodeDetails(batch *dag.Node, encoded []byte) {
	var bits int32
	for _, field := range detailsOf(batch, &bits) {
		value, size := binary.Uvarint(encoded)
		if size <= 0 {
			break
		}
		*field = int32(value)
		encoded = encoded[size:]
	}
	batch.FailFast = bits&detailFailFast != 0
	batch.FailedFast = bits&detailFailedFast != 0
}
