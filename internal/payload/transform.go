package payload

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Transform returns what takes the place of a payload, as Chain.Encode and Chain.Decode do. It does not change its argument.
type Transform func(ctx context.Context, value []byte) ([]byte, error)

// TransformCopy is TransformInPlace for a message that others share, or that may be sent again.
func TransformCopy[M proto.Message](ctx context.Context, message M, transform Transform) (M, error) {
	if len(fieldsToVisit(message.ProtoReflect().Descriptor())) == 0 {
		return message, nil
	}
	message = proto.CloneOf(message)
	return message, TransformInPlace(ctx, message, transform)
}

// TransformInPlace replaces each payload of a message that is not empty, at any depth. It stops at the first error.
func TransformInPlace(ctx context.Context, message proto.Message, transform Transform) error {
	switch message := message.(type) {
	case *heddlev1.JobOptions:
		return transformHeaders(ctx, message.GetHeaders(), transform)
	case *heddlev1.Step:
		return transformListedStep(ctx, message, transform)
	}
	return transformFields(ctx, message.ProtoReflect(), transform)
}

// CheckAllDecoded is CheckDecoded for each payload of a message.
func CheckAllDecoded(ctx context.Context, message proto.Message) error {
	return TransformInPlace(ctx, message, func(_ context.Context, value []byte) ([]byte, error) { return value, CheckDecoded(value) })
}

func transformFields(ctx context.Context, message protoreflect.Message, transform Transform) error {
	for _, field := range fieldsToVisit(message.Descriptor()) {
		if !message.Has(field) {
			continue
		}
		if err := transformField(ctx, message, field, transform); err != nil {
			return err
		}
	}
	return nil
}

func transformField(ctx context.Context, message protoreflect.Message, field protoreflect.FieldDescriptor, transform Transform) error {
	switch value := message.Get(field); {
	case field.IsList():
		for i := range value.List().Len() {
			if err := TransformInPlace(ctx, value.List().Get(i).Message().Interface(), transform); err != nil {
				return err
			}
		}
	case field.Kind() == protoreflect.MessageKind:
		return TransformInPlace(ctx, value.Message().Interface(), transform)
	case field.Kind() == protoreflect.StringKind:
		text, err := transformText(ctx, field.Name(), []byte(value.String()), transform)
		if err != nil {
			return err
		}
		message.Set(field, protoreflect.ValueOfString(strings.ToValidUTF8(string(text), "\uFFFD")))
	case len(value.Bytes()) > 0:
		changed, err := transform(ctx, value.Bytes())
		if err != nil {
			return err
		}
		message.Set(field, protoreflect.ValueOfBytes(changed))
	}
	return nil
}

// argsStartBytes is how much of the arguments Job.args_start has.
const argsStartBytes = 200

// transformText transforms a field that has a payload as JSON text, or the beginning of one.
func transformText(ctx context.Context, field protoreflect.Name, text []byte, transform Transform) ([]byte, error) {
	isStart := field == "args_start"
	switch isJSON := json.Valid(text); {
	case isJSON && isStart:
		whole, err := transform(ctx, text)
		return []byte(textcut.Prefix(string(whole), argsStartBytes)), err
	case isJSON:
		return transform(ctx, text)
	case !isStart: // the engine could no longer see that
		return nil, codecError("%s is not JSON", field)
	case IsEncoded(text):
		return []byte("(encoded)"), nil
	}
	return text, nil
}

// transformListedStep transforms a step as people see it. The engine cuts long results there, and no codec can read a part.
func transformListedStep(ctx context.Context, step *heddlev1.Step, transform Transform) error {
	if len(step.GetResult()) < int(step.GetSize()) {
		return nil
	}
	err := transformFields(ctx, step.ProtoReflect(), transform)
	step.Size = int32(len(step.GetResult()))
	return err
}

func transformHeaders(ctx context.Context, headers map[string]string, transform Transform) error {
	for _, name := range payloadHeaders {
		text := JoinHeader(name, headers)
		if text == nil {
			continue
		}
		changed, err := transform(ctx, text)
		if err != nil {
			return err
		}
		if !bytes.Equal(changed, text) {
			deleteHeader(name, headers)
			maps.Copy(headers, SplitHeader(name, string(changed)))
		}
	}
	return nil
}
