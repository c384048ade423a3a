// Package flow has what the engine, the SDK and sdktest agree on about flows: their kinds, their
// bounds, what a round may store, what follows its end, the mark of a flow's end, and the result of a run
// that Again has continued. It starts no goroutine.
package flow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Prefix begins the kind of a flow's job, so that a plain handler of the same name never gets a round.
const Prefix = "flow:"

const (
	// Calls is how many calls a flow may make, and Bytes how large their arguments and answers may be
	// together. Undo functions have as much again.
	Calls = 10_000
	Bytes = 16 << 20
	// Events is how many events one First may wait for.
	Events = 100
	// Growth is how many times the engine's limit of nodes a workflow may reach through calls.
	Growth = 10
	// UndoPositions is for how many undo functions a flow stores where they were registered.
	UndoPositions = 2 * Calls
	// NotesBytes is how large the notes of one call may be, apart from the headers of its message.
	NotesBytes = 16 << 10
)

// HasNode reports whether calls of a type have a node in the workflow.
func HasNode(t heddlev1.CallType) bool {
	return t >= heddlev1.CallType_CALL_TYPE_CHILD && t <= heddlev1.CallType_CALL_TYPE_APPROVAL || t == heddlev1.CallType_CALL_TYPE_AWAIT
}

// HasWaitNode reports whether the node of such a call is a wait, which does no work and may never end.
func HasWaitNode(t heddlev1.CallType) bool {
	return t == heddlev1.CallType_CALL_TYPE_APPROVAL || t == heddlev1.CallType_CALL_TYPE_AWAIT
}

// Spec returns the job or the flow of a submission or a node, or nil if it is neither.
func Spec(work interface {
	GetJob() *heddlev1.JobSpec
	GetFlow() *heddlev1.JobSpec
}) *heddlev1.JobSpec {
	return cmp.Or(work.GetJob(), work.GetFlow())
}

// continued is the result of a run that Again has ended. People see it as it is.
type continued struct {
	By string `json:"heddle_continued_by"`
}

// Continued returns the result of a run whose work goes on in the run with this id.
func Continued(by string) []byte { return []byte(`{"heddle_continued_by":"` + by + `"}`) }

// ContinuedBy returns the id in a result that Continued has made.
func ContinuedBy(result []byte) (id string, is bool) {
	var c continued
	if !bytes.HasPrefix(result, []byte(`{"heddle_continued_by":`)) || json.Unmarshal(result, &c) != nil {
		return "", false
	}
	return c.By, true
}

// WithoutNumber returns "pay" for "pay#2", the name of a flow's second call of "pay".
func WithoutNumber(call string) string {
	if plain, numbered := strings.CutSuffix(strings.TrimRight(call, "0123456789"), "#"); numbered && plain != "" && len(plain)+1 < len(call) {
		return plain
	}
	return call
}
