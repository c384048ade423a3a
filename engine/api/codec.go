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

// strictJSONCodec is the JSON codec, made for people who write requests by hand. It refuses a
// field that does not exist, because a misspelt condition that is silently dropped would start a
// job too early. In responses, it shows arguments and results as text beside their base64.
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
	return jsonDecoder.unmarshal(data, m)
}

// addJSONText fills in the fields of a response whose names end in _json, from the bytes beside
// them. It may change the response, since no other call shares it.
func addJSONText(response proto.Message) {
	switch m := response.(type) {
	case *heddlev1.WaitResponse:
		m.ResultJson = jsonText(m.GetResult())
	case *heddlev1.ListResultsResponse:
		for _, result := range m.GetResults() {
			result.ArgsJson = jsonText(result.GetArgs())
			result.ResultJson = jsonText(result.GetResult())
		}
	case *heddlev1.PostResponse:
		m.ReplyJson = jsonText(m.GetReply())
	case *heddlev1.PublishedResponse:
		m.StateJson = jsonText(m.GetState())
	case *heddlev1.ProgressServicePublishedResponse:
		m.StateJson = jsonText(m.GetState())
	case *heddlev1.FlowServiceGetResponse:
		m.StateJson = jsonText(m.GetState())
		m.ArgsJson = jsonText(m.GetArgs())
		for _, call := range m.GetCalls() {
			call.ResultJson = jsonText(call.GetResult())
		}
		for _, message := range m.GetMessages() {
			message.ValueJson = jsonText(message.GetValue())
			message.ReplyJson = jsonText(message.GetReply())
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
	for _, job := range jobs {
		if job == nil {
			continue
		}
		job.ArgsJson = jsonText(job.GetArgs())
		job.ResultJson = jsonText(job.GetResult())
		for _, former := range job.GetFormerArgs() {
			former.ArgsJson = jsonText(former.GetArgs())
		}
		for _, step := range job.GetSteps() {
			hasWholeResult := len(step.GetResult()) == int(step.GetSize())
			if hasWholeResult {
				step.ResultJson = jsonText(step.GetResult())
			}
		}
	}
}

// jsonText returns b as a string if it is valid JSON, and "" otherwise. Invalid UTF-8 does not
// count as JSON, because protobuf refuses to encode such a string.
func jsonText(b []byte) string {
	if !json.Valid(b) || !utf8.Valid(b) {
		return ""
	}
	return string(b)
}
