package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/internal/uid"
)

// filledWithRun returns a message whose texts and bytes are all the id of a run.
func filledWithRun(t *testing.T, descriptor protoreflect.MessageDescriptor, run uid.Workflow, depth int) proto.Message {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName())
	if err != nil {
		t.Fatal(err)
	}
	message := messageType.New()
	for i := range descriptor.Fields().Len() {
		field := descriptor.Fields().Get(i)
		var value protoreflect.Value
		switch {
		case field.IsMap() && field.MapValue().Message() != nil && mayHoldPayload(field.MapValue().Message(), nil):
			t.Fatalf("payloadSearch does not look into the map %s", field.FullName())
		case field.IsMap() && isPayloadField(field):
			message.Mutable(field).Map().Set(protoreflect.ValueOfString("run").MapKey(), protoreflect.ValueOfString(run.String()))
			continue
		case field.Kind() == protoreflect.StringKind:
			value = protoreflect.ValueOfString(run.String())
		case field.Kind() == protoreflect.BytesKind:
			value = protoreflect.ValueOfBytes(run[:])
		case field.Kind() == protoreflect.Int32Kind && field.IsList():
			value = protoreflect.ValueOfInt32(0) // an index into a list of the request
		case field.Message() != nil && !field.IsMap() && depth > 0:
			value = protoreflect.ValueOfMessage(filledWithRun(t, field.Message(), run, depth-1).ProtoReflect())
		default:
			continue
		}
		if field.IsList() {
			message.Mutable(field).List().Append(value)
		} else {
			message.Set(field, value)
		}
	}
	return message.Interface()
}

func TestEveryResponseWithPayloadsIsAudited(t *testing.T) {
	run := uid.First(time.Now())
	audited := 0
	eachMethod(func(path string, method protoreflect.MethodDescriptor) {
		readsOf := func(response any) (reads []audit.Entry) {
			recorder := audit.New(audit.Config{Now: time.Now, Store: func(_ context.Context, entries []audit.Entry) error {
				reads = slices.DeleteFunc(entries, func(e audit.Entry) bool { return e.Type != audit.Read || e.Action == "search arguments" })
				return nil
			}})
			call := &auditedCall{recorder: recorder, request: httptest.NewRequest(http.MethodPost, path, nil)}
			call.recordResponse(filledWithRun(t, method.Input(), run, 2), response)
			if err := recorder.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			return reads
		}
		response := filledWithRun(t, method.Output(), run, 7)
		reads := readsOf(response)
		audited += len(reads)
		if hasPayloads := mayHoldPayload(method.Output(), nil); hasPayloads != (len(reads) == 1) {
			t.Errorf("%s has payloads: %v; its entries are %v", path, hasPayloads, reads)
		}
		if len(reads) == 1 && (IsAboutRuns(path) || method.Name() == "ReadResults") && !slices.Equal(reads[0].Runs, []uid.Workflow{run}) {
			t.Errorf("%s names the runs %v", path, reads[0].Runs)
		}
		if masked := readsOf(maskedCopy(response)); len(masked) > 0 && methods[path].permission.role != access.Worker {
			t.Errorf("%s without its payloads has left %v", path, masked)
		}
	})
	if audited < 20 {
		t.Errorf("only %d methods have payloads", audited)
	}
}
