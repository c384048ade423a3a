package wire

import (
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
)

// WorkflowID parses the canonical text of a workflow's id.
func WorkflowID(field, s string) (uid.Workflow, error) {
	if s == "" {
		return uid.Workflow{}, invalid(field, "is empty")
	}
	if len(s) == 36 {
		if id, err := uuid.Parse(s); err == nil {
			return uid.Workflow(id), nil
		}
	}
	return uid.Workflow{}, invalid(field, "%q is not a workflow id, which is a UUID", clipForError(s))
}

// NewID checks the id of a workflow to be written: a UUIDv7. Empty: a new one.
func NewID(field, s string) (uid.Workflow, error) {
	if s == "" {
		id, err := uuid.NewV7()
		if err != nil {
			return uid.Workflow{}, err
		}
		return uid.Workflow(id), nil
	}
	id, err := WorkflowID(field, s)
	if err != nil {
		return id, err
	}
	if id[6]>>4 != 7 || id[8]>>6 != 2 {
		return id, invalid(field, "%s is not a UUIDv7", s)
	}
	return id, nil
}

// JobID parses "<workflow id>/<node>"; the workflow id alone is its node 1.
func JobID(field, s string) (uid.Job, error) {
	text, number, slash := strings.Cut(s, "/")
	id, err := WorkflowID(field, text)
	if err != nil {
		return uid.Job{}, invalid(field, "%q is not a job id, which has the form <workflow id>/<node>", clipForError(s))
	}
	if !slash {
		return uid.Job{Workflow: id, Node: 1}, nil
	}
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil || n < 1 {
		return uid.Job{}, invalid(field, "%q is not a job id, which has the form <workflow id>/<node>", clipForError(s))
	}
	return uid.Job{Workflow: id, Node: int32(n)}, nil
}

// JobFromBytes gives the job named by the 16 bytes of a workflow id and a number.
func JobFromBytes(id []byte, node int32) (uid.Job, error) {
	if len(id) != len(uid.Workflow{}) {
		return uid.Job{}, invalid("workflow_id", "has %d bytes, but an id has 16", len(id))
	}
	if node < 1 {
		return uid.Job{}, invalid("node", "%d is not the number of a job", node)
	}
	return uid.Job{Workflow: uid.Workflow(id), Node: node}, nil
}

// Node checks the number of a node in a request; 0 is the root.
func Node(field string, n int32) (dag.ID, error) {
	if n < 0 {
		return 0, invalid(field, "%d is negative", n)
	}
	return dag.ID(n), nil
}
