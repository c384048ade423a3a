package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// strictJSONCodec is the JSON of people who write requests by hand: a field that
// does not exist is refused, because a misspelt condition that is dropped in
// silence starts a job too early. Its answers show arguments and results as
// text beside their base64.
type strictJSONCodec struct{ name string }

// Name implements connect.Codec.
func (c strictJSONCodec) Name() string { return c.name }

// Marshal implements connect.Codec.
func (strictJSONCodec) Marshal(message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	addJSONText(m)
	return protojson.Marshal(m)
}

// Unmarshal implements connect.Codec.
func (strictJSONCodec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	if len(data) == 0 {
		return errors.New("the request body is empty; send a JSON object, such as {}")
	}
	return protojson.Unmarshal(data, m)
}

// addJSONText fills in the text fields of an answer, which belongs to its call.
func addJSONText(answer proto.Message) {
	switch m := answer.(type) {
	case *heddlev1.WaitResponse:
		m.ResultJson = jsonText(m.GetResult())
	case *heddlev1.PostResponse:
		m.ReplyJson = jsonText(m.GetReply())
	case *heddlev1.PublishedResponse:
		m.StateJson = jsonText(m.GetState())
	case *heddlev1.FlowServiceGetResponse:
		m.StateJson, m.ArgsJson = jsonText(m.GetState()), jsonText(m.GetArgs())
		for _, c := range m.GetCalls() {
			c.ResultJson = jsonText(c.GetResult())
		}
		for _, mail := range m.GetMessages() {
			mail.ValueJson, mail.ReplyJson = jsonText(mail.GetValue()), jsonText(mail.GetReply())
		}
	case *heddlev1.JobServiceGetResponse:
		addJSONTextToJobs(m.GetJob())
	case *heddlev1.JobServiceListResponse:
		addJSONTextToJobs(m.GetJobs()...)
	case *heddlev1.NodesResponse:
		addJSONTextToJobs(m.GetJobs()...)
	}
}

func addJSONTextToJobs(jobs ...*heddlev1.Job) {
	for _, j := range jobs {
		if j != nil {
			j.ArgsJson, j.ResultJson = jsonText(j.GetArgs()), jsonText(j.GetResult())
			for _, old := range j.GetFormerArgs() {
				old.ArgsJson = jsonText(old.GetArgs())
			}
			for _, step := range j.GetSteps() {
				if len(step.GetResult()) == int(step.GetSize()) {
					step.ResultJson = jsonText(step.GetResult())
				}
			}
		}
	}
}

// jsonText gives bytes that are JSON as text, others as "". JSON with a broken
// character is none: protobuf refuses to write it.
func jsonText(b []byte) string {
	if !json.Valid(b) || !utf8.Valid(b) {
		return ""
	}
	return string(b)
}
