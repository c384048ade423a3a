package api

import (
	"slices"
	"sync"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A payload is data of the application, such as the arguments or the result of a job. An engine
// can hide payloads from viewers, which is called masking. payloadFieldNames are the names of the
// fields that contain a payload in whichever message they occur.
var payloadFieldNames = map[protoreflect.Name]bool{"args": true, "args_json": true, "result": true, "result_json": true}

// otherPayloadFields are the other fields that may contain data of the application: progress
// notes, log lines, headers, the messages and state of flows, rows and addresses, and the name that the application
// has given to its Postgres session or prepared transaction.
var otherPayloadFields = map[protoreflect.FullName]bool{
	"heddle.v1.JobProgress.note": true, "heddle.v1.ProgressServiceLogsResponse.lines": true,
	"heddle.v1.JobOptions.headers": true, "heddle.v1.Submission.headers": true,
	"heddle.v1.Mail.headers": true, "heddle.v1.CallNotes.message_headers": true,
	"heddle.v1.RunEnd.has_result": true, "heddle.v1.Job.args_start": true,
	"heddle.v1.PostResponse.reply": true, "heddle.v1.PostResponse.reply_json": true,
	"heddle.v1.PublishedResponse.state": true, "heddle.v1.PublishedResponse.state_json": true,
	"heddle.v1.ProgressServicePublishedResponse.state": true, "heddle.v1.ProgressServicePublishedResponse.state_json": true,
	"heddle.v1.FlowServiceGetResponse.state": true, "heddle.v1.FlowServiceGetResponse.state_json": true,
	"heddle.v1.FlowMessage.value": true, "heddle.v1.FlowMessage.value_json": true,
	"heddle.v1.FlowMessage.reply": true, "heddle.v1.FlowMessage.reply_json": true,
	"heddle.v1.StatsServiceDatabaseResponse.oldest_transaction_what": true, "heddle.v1.DeliveryReportResponse.rows": true,
	"heddle.v1.ExcludeResponse.problems": true,
}

// maskInPlace clears the payload fields of a response, at any depth.
func maskInPlace(response any) {
	if message, ok := response.(proto.Message); ok {
		maskMessage(message.ProtoReflect())
	}
}

// maskedCopy returns a response without its payloads. It does not change the original, because
// streams send the same message to many callers.
func maskedCopy(response any) any {
	message, ok := response.(proto.Message)
	if !ok || !mayHoldPayload(message.ProtoReflect().Descriptor(), nil) {
		return response
	}
	message = proto.Clone(message)
	maskMessage(message.ProtoReflect())
	return message
}

func maskMessage(message protoreflect.Message) {
	if !mayHoldPayload(message.Descriptor(), nil) {
		return
	}
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if isPayloadField(field) {
			message.Clear(field)
		} else {
			forEachMessage(field, value, maskMessage)
		}
		return true
	})
}

// forEachMessage calls visit for the messages in the value of a field, which may be a list or a map.
func forEachMessage(field protoreflect.FieldDescriptor, value protoreflect.Value, visit func(protoreflect.Message)) {
	switch {
	case field.Message() == nil:
	case field.IsMap():
		if field.MapValue().Message() != nil {
			value.Map().Range(func(_ protoreflect.MapKey, value protoreflect.Value) bool {
				visit(value.Message())
				return true
			})
		}
	case field.IsList():
		for i := range value.List().Len() {
			visit(value.List().Get(i).Message())
		}
	default:
		visit(value.Message())
	}
}

func isPayloadField(field protoreflect.FieldDescriptor) bool {
	if otherPayloadFields[field.FullName()] {
		return true
	}
	isBytesOrText := field.Kind() == protoreflect.BytesKind || field.Kind() == protoreflect.StringKind
	return payloadFieldNames[field.Name()] && !field.IsList() && isBytesOrText
}

// payloadTypeCache has the results of mayHoldPayload.
var payloadTypeCache sync.Map // from protoreflect.FullName to bool

// mayHoldPayload reports whether a message type has a payload field, at any depth. enclosing are
// the types from which the recursion has come here; other callers pass nil.
func mayHoldPayload(descriptor protoreflect.MessageDescriptor, enclosing []protoreflect.FullName) bool {
	name := descriptor.FullName()
	if cached, ok := payloadTypeCache.Load(name); ok {
		return cached.(bool)
	}
	if slices.Contains(enclosing, name) {
		return false // the type contains itself, and an outer call is already searching its fields
	}
	found := false
	for i := range descriptor.Fields().Len() {
		field := descriptor.Fields().Get(i)
		if isPayloadField(field) || field.Message() != nil && mayHoldPayload(field.Message(), append(enclosing, name)) {
			found = true
			break
		}
	}
	// An inner call may have skipped an enclosing type, so only the outermost one can be sure of a "no".
	if found || len(enclosing) == 0 {
		payloadTypeCache.Store(name, found)
	}
	return found
}

// searchesArgs reports whether a request filters jobs by their arguments or rows. Its response would let
// the caller guess hidden arguments.
func searchesArgs(request any) bool {
	if nodes, ok := request.(*heddlev1.NodesRequest); ok {
		return len(nodes.GetRowBatches()) > 0
	}
	if filtered, ok := request.(interface{ GetSelection() *heddlev1.Selection }); ok {
		request = filtered.GetSelection()
	}
	filtered, ok := request.(interface{ GetFilter() *heddlev1.JobFilter })
	return ok && filtered.GetFilter().GetArgs() != ""
}

// exportsFlows reports whether a request exports flows for a preview. Without their arguments and
// results, the preview would be wrong.
func exportsFlows(request any) bool {
	_, exports := request.(*heddlev1.FlowServiceExportRequest)
	return exports
}

// maskedConn is a stream that sends its messages without their payloads.
type maskedConn struct{ connect.StreamingHandlerConn }

// Send implements connect.StreamingHandlerConn.
func (c maskedConn) Send(message any) error { return c.StreamingHandlerConn.Send(maskedCopy(message)) }
