package wire

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// These bound one chunk of log lines, and the text of one line.
const (
	maxLogChunkBytes = 1 << 20
	maxLogLineBytes  = 4 << 10
)

// News checks the progress and the log lines of one attempt, and returns its job. It replaces the entries of each
// chunk by their stored form, which engines of every release can read. Entries without a time get nowUs.
func News(news *heddlev1.JobNews, nowUs int64) (uid.Job, error) {
	job, err := JobFromBytes(news.GetLease().GetWorkflowId(), news.GetLease().GetNode())
	if err != nil {
		return job, Within("lease", err)
	}
	if err := checkText("progress.note", news.GetProgress().GetNote(), bounds.Note); err != nil {
		return job, err
	}
	for i, chunk := range news.GetChunks() {
		if err := encodeLogEntries(chunk, nowUs); err != nil {
			return job, withinItem("chunks", i, err)
		}
		if err := checkLogChunk(chunk); err != nil {
			return job, withinItem("chunks", i, err)
		}
	}
	return job, nil
}

// encodeLogEntries moves the entries of a chunk into its lines.
func encodeLogEntries(chunk *heddlev1.LogChunk, nowUs int64) error {
	entries := chunk.GetEntries()
	last := chunk.GetFirst() + int64(len(entries)) - 1
	switch {
	case len(entries) == 0:
		return nil
	case len(chunk.GetLines()) > 0:
		return Invalid("entries", "cannot be combined with lines; set only one of them")
	case chunk.GetLast() != 0 && chunk.GetLast() != last:
		return Invalid("last", "is %d, but the entries end at line %d; omit it", chunk.GetLast(), last)
	}
	var stored heddlev1.LogLines
	for i, entry := range entries {
		if at := entry.GetAtUs(); at < 0 || at > model.Never.UnixMicro() {
			return withinItem("entries", i, Invalid("at_us", "%s is out of range; send microseconds since 1970", time.UnixMicro(at).UTC()))
		}
		stored.Lines = append(stored.Lines, &heddlev1.StoredLine{
			Number: chunk.GetFirst() + int64(i),
			AtUs:   cmp.Or(entry.GetAtUs(), nowUs),
			Level:  entry.GetLevel(),
			Text:   []byte(textcut.Prefix(entry.GetText(), maxLogLineBytes)),
		})
	}
	lines, err := proto.Marshal(&stored)
	if err != nil {
		return Invalid("entries", "cannot be encoded: %v", err)
	}
	if len(lines) > maxLogChunkBytes {
		return Invalid("entries", "%d bytes are over the limit of %d; send several chunks", len(lines), maxLogChunkBytes)
	}
	chunk.Entries = nil
	chunk.Lines = lines
	chunk.Last = last
	return nil
}

func checkLogChunk(chunk *heddlev1.LogChunk) error {
	switch {
	case chunk.GetFirst() < 1 || chunk.GetLast() < chunk.GetFirst():
		return Invalid("", "lines %d to %d are not a valid range; first must be at least 1, and last must not be less than first", chunk.GetFirst(), chunk.GetLast())
	case len(chunk.GetLines()) > maxLogChunkBytes:
		return Invalid("lines", "%d bytes are over the limit of %d", len(chunk.GetLines()), maxLogChunkBytes)
	case !looksLikeLogLines(chunk.GetLines()):
		return Invalid("lines", "is not a LogLines message in binary protobuf; send the lines as entries instead")
	}
	return nil
}

// looksLikeLogLines checks only the outer form of a LogLines message, because decoding every line would slow the leader down.
func looksLikeLogLines(encoded []byte) bool {
	for len(encoded) > 0 {
		number, wireType, length := protowire.ConsumeField(encoded)
		if length < 0 || number != 1 || wireType != protowire.BytesType {
			return false
		}
		encoded = encoded[length:]
	}
	return true
}
