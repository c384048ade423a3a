package options

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/kinds"
)

// setByHeddle are the fields of JobOptions that users cannot set.
var setByHeddle = []protoreflect.Name{"key_stamp", "started_by", "typed_args"}

// userFields returns the fields of a message that users can set.
func userFields(message proto.Message) []protoreflect.FieldDescriptor {
	var fields []protoreflect.FieldDescriptor
	all := message.ProtoReflect().Descriptor().Fields()
	for i := range all.Len() {
		if !slices.Contains(setByHeddle, all.Get(i).Name()) {
			fields = append(fields, all.Get(i))
		}
	}
	return fields
}

// filled sets each field of a message that users can set, at any depth, to a value made from a number above 0.
func filled[M proto.Message](message M, number int) M {
	fields := message.ProtoReflect()
	for _, field := range userFields(message) {
		switch {
		case field.IsMap():
			fields.Mutable(field).Map().Set(protoreflect.ValueOf("key").MapKey(), sampleValue(field.MapValue(), protoreflect.Value{}, number))
		case field.IsList():
			list := fields.Mutable(field).List()
			list.Append(sampleValue(field, list.NewElement(), number))
		default:
			fields.Set(field, sampleValue(field, fields.NewField(field), number))
		}
	}
	return message
}

// sampleValue returns a value for a field, or for one of its elements. For a message, it fills empty.
func sampleValue(field protoreflect.FieldDescriptor, empty protoreflect.Value, number int) protoreflect.Value {
	text := strings.Repeat("x", number)
	if field.Message() != nil {
		filled(empty.Message().Interface(), number)
		return empty
	}
	return protoreflect.ValueOf(map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.StringKind: text, protoreflect.BytesKind: []byte(text), protoreflect.EnumKind: protoreflect.EnumNumber(number),
		protoreflect.Int32Kind: int32(number), protoreflect.Int64Kind: int64(number), protoreflect.DoubleKind: float64(number),
	}[field.Kind()])
}

// wantFields checks the fields that two messages have under the same name, except for the named ones.
func wantFields(t *testing.T, file string, got, want proto.Message, except ...protoreflect.Name) {
	t.Helper()
	for _, field := range userFields(want) {
		namesake := got.ProtoReflect().Descriptor().Fields().ByName(field.Name())
		if namesake == nil || slices.Contains(except, field.Name()) {
			continue
		}
		if !got.ProtoReflect().Get(namesake).Equal(want.ProtoReflect().Get(field)) {
			t.Errorf("%s loses %s: got %v, want %v", file, field.FullName(), got, want)
		}
	}
}

func TestStoredDefaultsFillEveryField(t *testing.T) {
	const file = "internal/rules/kinds/apply.go"
	defaults := filled(&heddlev1.KindDefaults{}, 1)
	wantFields(t, file, kinds.Apply(defaults, &heddlev1.JobSpec{}), defaults, "kind")

	// A policy only gets the fields that its backoff uses, so two backoffs are needed to cover them all.
	for backoff, unused := range map[heddlev1.Backoff][]protoreflect.Name{
		heddlev1.Backoff_BACKOFF_EXPONENTIAL: {"delays"},
		heddlev1.Backoff_BACKOFF_LIST:        {"initial", "factor"},
	} {
		defaults.Options.Retry.Backoff = backoff
		job := kinds.Apply(defaults, &heddlev1.JobSpec{Options: &heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{}}})
		wantFields(t, file, job.GetOptions().GetRetry(), defaults.GetOptions().GetRetry(), unused...)
	}

	submission := &heddlev1.Submission{Unique: "key", Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{}}}
	if err := kinds.ApplyUnique(defaults, submission); err != nil {
		t.Fatal(err)
	}
	wantFields(t, "internal/rules/kinds/unique.go", submission, defaults, "unique_by_args", "tenant") // the job gets the tenant
}

func TestEveryFieldOfAJobWinsOverStoredDefaults(t *testing.T) {
	defaults := filled(&heddlev1.KindDefaults{}, 1)
	defaults.Uses = nil // these two would be combined
	defaults.Options.Tags = nil
	job := filled(&heddlev1.JobSpec{}, 2)
	wantFields(t, "internal/rules/kinds/apply.go", kinds.Apply(defaults, job), job)
}

func TestAgainChangesEveryOptionButThoseOfTheWholeFlow(t *testing.T) {
	own := filled(&heddlev1.JobOptions{KeyStamp: []byte("own"), StartedBy: []byte("own")}, 1)
	with := filled(&heddlev1.JobOptions{KeyStamp: []byte("other"), StartedBy: []byte("other")}, 2)
	want := filled(&heddlev1.JobOptions{KeyStamp: own.GetKeyStamp(), StartedBy: own.GetStartedBy()}, 2)
	want.Delay, want.WaitTimeout, want.Deadline = own.GetDelay(), own.GetWaitTimeout(), own.GetDeadline()
	want.Tags = slices.Concat(own.GetTags(), with.GetTags())
	if got := flow.OptionsAfterAgain(own, with); !proto.Equal(got, want) {
		t.Errorf("internal/flow/again.go returns %v, want %v", got, want)
	}
}

func TestTheEngineBoundsEveryOption(t *testing.T) {
	tooLong := protoreflect.ValueOf(strings.Repeat("x", bounds.Options+1))
	for _, field := range userFields(&heddlev1.JobOptions{}) {
		options := &heddlev1.JobOptions{}
		switch fields := options.ProtoReflect(); {
		case field.Name() == "retry":
			options.Retry = &heddlev1.RetryPolicy{Attempts: -1}
		case field.IsMap():
			fields.Mutable(field).Map().Set(protoreflect.ValueOf("key").MapKey(), tooLong)
		case field.IsList() && field.Kind() == protoreflect.StringKind:
			fields.Mutable(field).List().Append(tooLong)
		case field.Kind() == protoreflect.StringKind:
			fields.Set(field, tooLong)
		case field.Message() != nil && field.Message().Name() == "Duration":
			fields.Set(field, protoreflect.ValueOf(durationpb.New(bounds.Duration+time.Second).ProtoReflect()))
		case field.Kind() == protoreflect.BoolKind:
			continue
		default:
			t.Fatalf("give this test a wrong value for %s", field.FullName())
		}
		job := &heddlev1.JobSpec{Kind: "k", Options: options}
		_, err := wire.DefaultLimits().Submission(&heddlev1.Submission{Work: &heddlev1.Submission_Job{Job: job}})
		if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "options."+string(field.Name())) {
			t.Errorf("a wrong %s returns %v; check it in convertOptions, in engine/api/wire/job.go", field.Name(), err)
		}
	}
}
