package tables

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// tagsField is the number of the field heddle.v1.JobOptions.tags.
const tagsField = 7

// Tags yields the tags in encoded heddle.v1.JobOptions. It decodes nothing else, since every new job comes through here.
func Tags(opts []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := opts; len(rest) > 0; {
			field, wireType, headerLen := protowire.ConsumeTag(rest)
			if headerLen < 0 {
				return
			}
			valueLen := protowire.ConsumeFieldValue(field, wireType, rest[headerLen:])
			if valueLen < 0 {
				return
			}
			if field == tagsField && wireType == protowire.BytesType {
				tag, _ := protowire.ConsumeBytes(rest[headerLen:])
				if !yield(tag) {
					return
				}
			}
			rest = rest[headerLen+valueLen:]
		}
	}
}

// TagHash returns what stands for a tag in the table tags. A workflow's tag has another hash than the same tag of a job,
// so that a search for one does not read the rows of the other.
func TagHash(tag []byte, ofWorkflow bool) int64 {
	sum := sha256.Sum256(tag)
	if ofWorkflow {
		return int64(binary.BigEndian.Uint64(sum[8:]))
	}
	return int64(binary.BigEndian.Uint64(sum[:]))
}
