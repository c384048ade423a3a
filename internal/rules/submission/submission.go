// Package submission reads the bodies of the table submissions, and checks the parts of large additions.
// It is pure, and serves both the engine and sdktest.
package submission

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// IsJSON reports whether the function heddle_submit of the schema has written a body. The SDK
// writes the binary form, in which this first byte would begin a group; the message has none.
func IsJSON(body []byte) bool { return len(body) > 0 && body[0] == '{' }

// Decode reads a body in either form.
func Decode(body []byte) (*heddlev1.Submission, error) {
	s := &heddlev1.Submission{}
	if !IsJSON(body) {
		return s, proto.Unmarshal(body, s)
	}
	if err := protojson.Unmarshal(body, s); err != nil {
		return nil, err
	}
	compact(flow.Spec(s))
	for _, n := range s.GetGraph().GetNodes() {
		compact(flow.Spec(n))
	}
	return s, nil
}

// compact removes the spaces that Postgres puts into JSON, so that one search finds the arguments from Go and from SQL.
func compact(job *heddlev1.JobSpec) {
	var b bytes.Buffer
	if job != nil && json.Compact(&b, []byte(job.GetArgsJson())) == nil {
		job.ArgsJson = b.String()
	}
}
