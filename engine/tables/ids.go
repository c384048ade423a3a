package tables

import (
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/uid"
)

const uuidTextLen = 36

// ParseWorkflowID parses a UUID in its usual form, with hyphens, in upper or lower case.
func ParseWorkflowID(text string) (uid.Workflow, error) {
	id, err := uuid.Parse(text)
	if err != nil || len(text) != uuidTextLen {
		return uid.Workflow{}, Invalid("workflow id %q is not a UUID", text)
	}
	return uid.Workflow(id), nil
}

// ParseJobID parses "<workflow id>/<node>". Without a node, the id is that of a lone job, which is node 1.
func ParseJobID(text string) (uid.Job, error) {
	workflow, number, hasNumber := strings.Cut(text, "/")
	id, err := ParseWorkflowID(workflow)
	if err != nil {
		return uid.Job{}, err
	}
	job := uid.Job{Workflow: id, Node: 1}
	if hasNumber {
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil || n < 1 {
			return uid.Job{}, Invalid("job id %q: %q is not the number of a job", text, number)
		}
		job.Node = int32(n)
	}
	return job, nil
}
