package tables

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// An earlier release may lead again after going back, and knows no scopes of operations. It would either ignore the scope, or fail on it at every try.
// So the column request shows it a selection without jobs, and it ends the operation. The real selection, with the scope in
// its filter, is in a field that no message declares.
const scopedSelectionField = protowire.MaxValidNumber

// NoJob is an id that no job has. It is stored beside the filter of an operation that older
// engines would misread. They look at the ids first, and so find nothing to do.
const NoJob = "00000000-0000-0000-0000-000000000000/1"

// selectionOfNothing returns a selection whose filter names two different runs. An engine sees that no job can match it
// before it reads the cursor, which it may not understand.
func selectionOfNothing() *heddlev1.Selection {
	const otherRun = "00000000-0000-0000-0000-000000000001"
	return &heddlev1.Selection{Ids: []string{NoJob}, Filter: &heddlev1.JobFilter{Id: new(NoJob), WorkflowId: new(otherRun)}}
}

// EncodeOperationRequest returns the column request of an operation. scope is that of the caller that has started it, or "".
func EncodeOperationRequest(req *heddlev1.OperationServiceStartRequest, scope string) ([]byte, error) {
	options := proto.MarshalOptions{Deterministic: true}
	stored := proto.CloneOf(req)
	stored.ProtoReflect().SetUnknown(nil) // a caller must not be able to send scopedSelectionField
	if scope == "" {
		return options.Marshal(stored)
	}
	selection := stored.GetSelection()
	if selection.GetFilter() == nil {
		selection.Filter = &heddlev1.JobFilter{}
	}
	selection.Filter.StoredScope = scope
	encoded, err := options.Marshal(selection)
	if err != nil {
		return nil, err
	}
	stored.Selection = selectionOfNothing()
	tag := protowire.AppendTag(nil, scopedSelectionField, protowire.BytesType)
	stored.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, encoded))
	return options.Marshal(stored)
}

// DecodeOperationRequest reverses EncodeOperationRequest.
func DecodeOperationRequest(column []byte) (req *heddlev1.OperationServiceStartRequest, scope string, err error) {
	req = &heddlev1.OperationServiceStartRequest{}
	if err := proto.Unmarshal(column, req); err != nil {
		return nil, "", err
	}
	unknown := req.ProtoReflect().GetUnknown()
	number, _, tagLen := protowire.ConsumeTag(unknown)
	if number != scopedSelectionField {
		return req, "", nil
	}
	encoded, _ := protowire.ConsumeBytes(unknown[tagLen:])
	selection := &heddlev1.Selection{}
	if err := proto.Unmarshal(encoded, selection); err != nil {
		return nil, "", err
	}
	scope = selection.GetFilter().GetStoredScope()
	if scope == "" {
		return nil, "", errors.New("its scope is missing")
	}
	selection.Filter.StoredScope = ""
	if len(selection.GetIds()) > 0 && proto.Size(selection.GetFilter()) == 0 { // the filter was only there for the scope
		selection.Filter = nil
	}
	req.Selection = selection
	req.ProtoReflect().SetUnknown(nil)
	return req, scope, nil
}
