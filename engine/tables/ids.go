package tables

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/uid"
)

const uuidTextLen = 36

// ParseWorkflowID parses a UUID in its usual form, with hyphens, in upper or lower case.
func ParseWorkflowID(text string) (uid.Workflow, error) {
	var id uid.Workflow
	digits := strings.ReplaceAll(text, "-", "")
	n, err := hex.Decode(id[:], []byte(digits))
	isDecoded := err == nil && n == len(id)
	hasUsualForm := len(text) == uuidTextLen && id.String() == strings.ToLower(text)
	if !isDecoded || !hasUsualForm {
		return uid.Workflow{}, Invalid("workflow id %q is not a UUID", text)
	}
	return id, nil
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
