package kinds

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// labels has the words for those fields whose names would not be clear.
var labels = map[protoreflect.Name]string{
	"initial":        "first retry after",
	"delays":         "retries after",
	"max":            "retries after at most",
	"unique_by_args": "unique by arguments",
}

// describedBefore moves a field ahead of one that its message declares earlier.
var describedBefore = map[protoreflect.Name]protoreflect.Name{"delays": "max", "delay": "timeout", "tags": "headers"}

// Describe says for people what the defaults are, such as "queue payments, attempts 1". It leaves out the values of
// headers, which may be hidden from viewers.
func Describe(d *heddlev1.KindDefaults) string {
	return cmp.Or(describeMessage(d.ProtoReflect()), "none")
}

func describeMessage(message protoreflect.Message) string {
	var parts []string
	for _, field := range fieldsInOrder(message.Descriptor()) {
		if !message.Has(field) || field.Name() == "kind" || field.Kind() == protoreflect.BytesKind { // only the engine sets bytes
			continue
		}
		if part := describeField(field, message.Get(field)); part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ", ")
}

func fieldsInOrder(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	var ordered []protoreflect.FieldDescriptor
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		place := slices.Index(ordered, message.Fields().ByName(describedBefore[field.Name()]))
		if place < 0 {
			place = len(ordered)
		}
		ordered = slices.Insert(ordered, place, field)
	}
	return ordered
}

func describeField(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	var texts []string
	switch {
	case field.IsMap():
		for key := range value.Map().Range {
			texts = append(texts, key.String())
		}
		slices.Sort(texts)
	case field.IsList():
		for i := range value.List().Len() {
			texts = append(texts, describeValue(value.List().Get(i)))
		}
	case field.Enum() != nil: // BACKOFF_FIXED becomes "backoff fixed"
		if name := field.Enum().Values().ByNumber(value.Enum()); name != nil {
			return words(name.Name())
		}
		return value.String()
	case field.Message() != nil && field.Message().Name() != "Duration":
		return describeMessage(value.Message())
	case field.Kind() != protoreflect.BoolKind:
		texts = append(texts, describeValue(value))
	}
	label := cmp.Or(labels[field.Name()], words(field.Name()))
	return strings.Join(append([]string{label}, texts...), " ")
}

func describeValue(value protoreflect.Value) string {
	if message, isMessage := value.Interface().(protoreflect.Message); isMessage {
		if duration, isDuration := message.Interface().(*durationpb.Duration); isDuration {
			return duration.AsDuration().String()
		}
	}
	return fmt.Sprint(value.Interface())
}

func words(name protoreflect.Name) string {
	return strings.ToLower(strings.ReplaceAll(string(name), "_", " "))
}
