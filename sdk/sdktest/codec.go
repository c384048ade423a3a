package sdktest

import (
	"bytes"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	heddle "github.com/heddle-io/heddle/sdk"
)

// UseCodecs sets the engine's payload codecs. Pass the same codecs as in ClientConfig.Codecs, before you submit
// anything.
//
// The test still sees decoded values. With codecs, [ImportSQL], [ImportPgx] and [Engine.PreviewFile] can read encoded
// payloads, and size limits apply to the encoded size. The test fails if encoding and then decoding changes a
// submission's arguments or a job's result.
func (e *Engine) UseCodecs(codecs ...heddle.Codec) {
	e.t.Helper()
	chain, err := payload.NewChain(codecs)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	e.codecs.Store(&chain)
}

// codecChain returns the codecs of UseCodecs, or nil.
func (e *Engine) codecChain() payload.Chain {
	if chain := e.codecs.Load(); chain != nil {
		return *chain
	}
	return nil
}

// clientCodecs returns them as ClientConfig takes them.
func (e *Engine) clientCodecs() (codecs []heddle.Codec) {
	for _, codec := range e.codecChain() {
		codecs = append(codecs, codec)
	}
	return codecs
}

// hashUniqueKeys gives the plain submission of a work the keys that a client with the engine's codecs would send.
func (e *Engine) hashUniqueKeys(w heddle.Work, s *heddlev1.Submission) {
	if job, isJob := w.(heddle.Job); isJob && (job.Options().UniqueByArgs || job.Options().UniqueByValues) {
		s.Unique = e.codecChain().UniqueKey(s.GetUnique())
	}
	for _, node := range s.GetGraph().GetNodes() {
		if awaited := node.GetWait().GetEnded(); awaited != nil {
			awaited.Unique = e.codecChain().UniqueKey(awaited.GetUnique())
		}
	}
}

// storedBytes returns the size that a value would have in a real engine. It fails the test if the codecs lose the value.
func (e *Engine) storedBytes(value []byte) int {
	codecs := e.codecChain()
	if codecs == nil {
		return len(value)
	}
	var decoded []byte
	stored, err := codecs.Encode(e.t.Context(), value)
	if err == nil {
		decoded, err = codecs.Decode(e.t.Context(), stored)
	}
	if err != nil {
		e.t.Errorf("sdktest: %v", err)
	} else if !bytes.Equal(decoded, value) {
		e.t.Errorf("sdktest: the codecs turned %.200q into %.200q; Decode must return what Encode was given", value, decoded)
	}
	return len(stored)
}
