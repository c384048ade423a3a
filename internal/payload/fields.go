package payload

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// payloadFields lists, by message, the fields of the API that hold payloads. A test fails for any field that
// might hold one, and is neither here nor in its own list of those that stay in clear.
var payloadFields = map[protoreflect.Name][]protoreflect.Name{
	"AttemptReport":                {"result", "result_json"},
	"Call":                         {"args", "result"},
	"CallMember":                   {"args", "result"},
	"DismissRequest":               {"result", "result_json"},
	"EarlierStep":                  {"result"},
	"FlowCall":                     {"result", "result_json"},
	"FlowMessage":                  {"value", "value_json", "reply", "reply_json"},
	"FlowServiceGetResponse":       {"args", "args_json", "state", "state_json"},
	"FlowState":                    {"again"},
	"FormerArgs":                   {"args", "args_json"},
	"Job":                          {"args", "args_json", "args_start", "result", "result_json"},
	"JobOptions":                   {"headers"}, // only payloadHeaders
	"JobServiceRetryWithRequest":   {"args", "args_json"},
	"JobSpec":                      {"args", "args_json"},
	"LastResultResponse":           {"result"},
	"Lease":                        {"args"},
	"Mail":                         {"value"},
	"OperationServiceStartRequest": {"value_json"},
	"PostRequest":                  {"value", "value_json"},
	"PostResponse":                 {"reply", "reply_json"},
	"PublishedResponse":            {"state", "state_json"},
	"Reply":                        {"value"},
	"RerunRequest":                 {"args", "args_json"},
	"Result":                       {"args", "args_json", "result", "result_json"},
	"Round":                        {"published", "again"},
	"RunEnd":                       {"result"},
	"SharedResult":                 {"result"},
	"SignalRequest":                {"value", "value_json"},
	"Step":                         {"result", "result_json"},
	"StoredStep":                   {"result"},
	"WaitResponse":                 {"result", "result_json"},

	"ProgressServicePublishedResponse": {"state", "state_json"},
}

func isPayloadField(field protoreflect.FieldDescriptor) bool {
	return slices.Contains(payloadFields[field.ContainingMessage().Name()], field.Name())
}

// fieldsToVisitCache has the results of fieldsToVisit, by descriptor.
var fieldsToVisitCache sync.Map

// fieldsToVisit returns the fields of a message that hold a payload, themselves or at any depth.
func fieldsToVisit(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if cached, ok := fieldsToVisitCache.Load(message); ok {
		return cached.([]protoreflect.FieldDescriptor)
	}
	var fields []protoreflect.FieldDescriptor
	for i := range message.Fields().Len() {
		if field := message.Fields().Get(i); leadsToPayload(field, map[protoreflect.FullName]bool{}) {
			fields = append(fields, field)
		}
	}
	fieldsToVisitCache.Store(message, fields)
	return fields
}

func leadsToPayload(field protoreflect.FieldDescriptor, searched map[protoreflect.FullName]bool) bool {
	if isPayloadField(field) {
		return true
	}
	message := field.Message()
	if message == nil || searched[message.FullName()] {
		return false
	}
	searched[message.FullName()] = true
	for i := range message.Fields().Len() {
		if leadsToPayload(message.Fields().Get(i), searched) {
			return true
		}
	}
	return false
}
