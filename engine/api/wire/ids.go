package wire

import (
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
)

// WorkflowID parses the id of a workflow, which must be a UUID in its usual form with hyphens.
func WorkflowID(field, s string) (uid.Workflow, error) {
	if s == "" {
		return uid.Workflow{}, Invalid(field, "is empty")
	}
	if len(s) == 36 { // uuid.Parse also accepts other forms, which have other lengths
		if id, err := uuid.Parse(s); err == nil {
			return uid.Workflow(id), nil
		}
	}
	return uid.Workflow{}, Invalid(field, "%q is not a workflow id, which is a UUID", clipForError(s))
}

// NewID parses the id that a submitter has chosen for a new workflow, which must be a UUIDv7. If s
// is empty, it generates one.
func NewID(field, s string) (uid.Workflow, error) {
	if s == "" {
		return uid.New(), nil
	}
	id, err := WorkflowID(field, s)
	if err != nil {
		return id, err
	}
	if parsed := uuid.UUID(id); parsed.Version() != 7 || parsed.Variant() != uuid.RFC4122 {
		return id, Invalid(field, "%s is not a UUIDv7", s)
	}
	return id, nil
}

// JobID parses "<workflow id>/<node>". A workflow id by itself stands for node 1, which is the
// number of a lone job.
func JobID(field, s string) (uid.Job, error) {
	workflowID, number, hasNode := strings.Cut(s, "/")
	id, err := WorkflowID(field, workflowID)
	if err != nil {
		return uid.Job{}, Invalid(field, "%q is not a job id, which has the form <workflow id>/<node>", clipForError(s))
	}
	if !hasNode {
		return uid.Job{Workflow: id, Node: 1}, nil
	}
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil || n < 1 {
		return uid.Job{}, Invalid(field, "%q is not a job id, which has the form <workflow id>/<node>", clipForError(s))
	}
	return uid.Job{Workflow: id, Node: int32(n)}, nil
}

// JobFromBytes checks and converts the id of a job in the form that workers send: the 16 bytes of
// the workflow's id, and the number of the node.
func JobFromBytes(id []byte, node int32) (uid.Job, error) {
	if len(id) != len(uid.Workflow{}) {
		return uid.Job{}, Invalid("workflow_id", "has %d bytes, but an id has 16", len(id))
	}
	if node < 1 {
		return uid.Job{}, Invalid("node", "%d is not a job number", node)
	}
	return uid.Job{Workflow: uid.Workflow(id), Node: node}, nil
}

// Node checks the number of a node in a request. 0 stands for the workflow itself.
func Node(field string, n int32) (dag.ID, error) {
	if n < 0 {
		return 0, Invalid(field, "%d is negative", n)
	}
	return dag.ID(n), nil
}
