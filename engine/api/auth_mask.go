package api

import (
	"sync"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// payloadFieldNames are the fields of answers that hold arguments and results.
var payloadFieldNames = map[protoreflect.Name]bool{"args": true, "args_json": true, "result": true, "result_json": true}

// otherPayloadFields are other fields that may hold the same: what handlers say of their work, headers, and
// the text of a statement, which may be one of the application with its values.
var otherPayloadFields = map[protoreflect.FullName]bool{
	"heddle.v1.JobProgress.note": true, "heddle.v1.ProgressServiceLogsResponse.lines": true,
	"heddle.v1.JobOptions.headers": true, "heddle.v1.Submission.headers": true,
	"heddle.v1.RunEnd.has_result": true, "heddle.v1.Job.args_start": true,
	"heddle.v1.PostResponse.reply": true, "heddle.v1.PostResponse.reply_json": true,
	"heddle.v1.PublishedResponse.state": true, "heddle.v1.PublishedResponse.state_json": true,
	"heddle.v1.FlowServiceGetResponse.state": true, "heddle.v1.FlowServiceGetResponse.state_json": true,
	"heddle.v1.FlowMessage.value": true, "heddle.v1.FlowMessage.value_json": true,
	"heddle.v1.FlowMessage.reply": true, "heddle.v1.FlowMessage.reply_json": true,
	"heddle.v1.StatsServiceDatabaseResponse.oldest_transaction_what": true,
}

// maskInPlace empties the fields of an answer that hold arguments and results, however
// deep they lie.
func maskInPlace(answer any) {
	if m, ok := answer.(proto.Message); ok {
		maskMessage(m.ProtoReflect())
	}
}

// maskedCopy gives an answer without arguments and results. The given one stays as
// it is: streams send one message to many.
func maskedCopy(answer any) any {
	m, ok := answer.(proto.Message)
	if !ok || !mayHoldPayload(m.ProtoReflect().Descriptor(), nil) {
		return answer
	}
	m = proto.Clone(m)
	maskMessage(m.ProtoReflect())
	return m
}

func maskMessage(m protoreflect.Message) {
	if !mayHoldPayload(m.Descriptor(), nil) {
		return
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case isPayloadField(f):
			m.Clear(f)
		case f.Message() == nil:
		case f.IsMap():
			if f.MapValue().Message() != nil {
				v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
					maskMessage(v.Message())
					return true
				})
			}
		case f.IsList():
			for i := range v.List().Len() {
				maskMessage(v.List().Get(i).Message())
			}
		default:
			maskMessage(v.Message())
		}
		return true
	})
}

func isPayloadField(f protoreflect.FieldDescriptor) bool {
	return otherPayloadFields[f.FullName()] || payloadFieldNames[f.Name()] && !f.IsList() && (f.Kind() == protoreflect.BytesKind || f.Kind() == protoreflect.StringKind)
}

// payloadTypeCache remembers what carries answered.
var payloadTypeCache sync.Map // protoreflect.FullName to bool

// mayHoldPayload tells whether messages of a type can hold arguments or results. above
// are the types around it that are being looked at.
func mayHoldPayload(d protoreflect.MessageDescriptor, above []protoreflect.FullName) bool {
	if known, ok := payloadTypeCache.Load(d.FullName()); ok {
		return known.(bool)
	}
	for _, name := range above {
		if name == d.FullName() {
			return false // that of the outer one is to be found elsewhere
		}
	}
	found := false
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		if isPayloadField(f) || f.Message() != nil && mayHoldPayload(f.Message(), append(above, d.FullName())) {
			found = true
			break
		}
	}
	if found || len(above) == 0 {
		payloadTypeCache.Store(d.FullName(), found)
	}
	return found
}

// searchesArgs reports whether a request filters jobs by their arguments. Its answer would let the caller guess them.
func searchesArgs(request any) bool {
	if r, ok := request.(interface{ GetSelection() *heddlev1.Selection }); ok {
		request = r.GetSelection()
	}
	r, ok := request.(interface{ GetFilter() *heddlev1.JobFilter })
	return ok && r.GetFilter().GetArgs() != ""
}

// exportsFlows reports whether a request asks for what rounds read. Without its payloads, that would mislead.
func exportsFlows(request any) bool {
	_, exports := request.(*heddlev1.FlowServiceExportRequest)
	return exports
}

// maskedConn sends messages without arguments and results.
type maskedConn struct{ connect.StreamingHandlerConn }

// Send implements connect.StreamingHandlerConn.
func (c maskedConn) Send(message any) error { return c.StreamingHandlerConn.Send(maskedCopy(message)) }
