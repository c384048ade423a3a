package tables

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// These are the numbers of the fields tags and started_by of heddle.v1.JobOptions.
const (
	tagsField      = 7
	startedByField = 10
)

// Tags yields the tags in encoded heddle.v1.JobOptions. It decodes nothing else, since every new job comes through here.
func Tags(opts []byte) iter.Seq[[]byte] { return valuesOfField(opts, tagsField) }

// HasTag reports whether encoded heddle.v1.JobOptions have a tag.
func HasTag(opts []byte, tag string) bool {
	for own := range Tags(opts) {
		if string(own) == tag {
			return true
		}
	}
	return false
}

// TenantOf returns the tenant in the column headers of a workflow, or "".
func TenantOf(headers []byte) string {
	for tenant := range valuesOfField(headers, model.TenantField) {
		return string(tenant)
	}
	return ""
}

// StarterOf returns the run that encoded heddle.v1.JobOptions name as the starter of their own, if they name one.
func StarterOf(opts []byte) (starter uid.Workflow, found bool) {
	for value := range valuesOfField(opts, startedByField) {
		found = copy(starter[:], value) == len(starter)
	}
	return starter, found
}

// StarterField returns the encoded field by which options name a starter.
func StarterField(starter uid.Workflow) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, startedByField, protowire.BytesType), starter[:])
}

// valuesOfField yields the values of a field of text or bytes in an encoded message.
func valuesOfField(opts []byte, wanted protowire.Number) iter.Seq[[]byte] {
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
			if field == wanted && wireType == protowire.BytesType {
				value, _ := protowire.ConsumeBytes(rest[headerLen:])
				if !yield(value) {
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

// TenantHash returns the hash under which the tags table lists the workflows of a tenant.
func TenantHash(tenant string) int64 {
	sum := sha256.Sum256([]byte(tenant))
	return int64(binary.BigEndian.Uint64(sum[24:]))
}

// StarterHash returns what stands in the table tags for the runs that one run has started.
func StarterHash(starter uid.Workflow) int64 {
	sum := sha256.Sum256(starter[:])
	return int64(binary.BigEndian.Uint64(sum[16:]))
}
