package heddle

import (
	"reflect"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/overlay"
)

// optionField has the indexes of one option in JobOptions and in the message heddlev1.JobOptions.
type optionField struct {
	inStruct, inMessage int
}

// optionFields are the options that travel in that message. An option does so if it has the same name in both.
var optionFields = pairOptionFields()

func pairOptionFields() []optionField {
	var pairs []optionField
	for inMessage := range reflect.TypeFor[heddlev1.JobOptions]().Fields() {
		if inStruct, found := reflect.TypeFor[JobOptions]().FieldByName(inMessage.Name); found {
			pairs = append(pairs, optionField{inStruct: inStruct.Index[0], inMessage: inMessage.Index[0]})
		}
	}
	return pairs
}

// proto returns the options that are not fields of JobSpec itself, as they are sent. It returns nil if none is set.
func (o *JobOptions) proto() *heddlev1.JobOptions {
	var message *heddlev1.JobOptions
	options := reflect.ValueOf(o).Elem()
	for _, field := range optionFields {
		from := options.Field(field.inStruct)
		if !overlay.IsSet(from) {
			continue
		}
		if message == nil {
			message = &heddlev1.JobOptions{}
		}
		to := reflect.ValueOf(message).Elem().Field(field.inMessage)
		switch sent := to.Addr().Interface().(type) {
		case **durationpb.Duration:
			*sent = duration(time.Duration(from.Int()))
		case **heddlev1.RetryPolicy:
			*sent = o.Retry.proto()
		default:
			to.Set(from.Convert(to.Type()))
		}
	}
	return message
}

// readProto is the reverse of proto. The options share their tags and headers with the message, which may be nil.
func (o *JobOptions) readProto(message *heddlev1.JobOptions) {
	if message == nil {
		return
	}
	for _, field := range optionFields {
		from := reflect.ValueOf(message).Elem().Field(field.inMessage)
		if !overlay.IsSet(from) {
			continue
		}
		to := reflect.ValueOf(o).Elem().Field(field.inStruct)
		switch sent := from.Interface().(type) {
		case *durationpb.Duration:
			to.SetInt(int64(sent.AsDuration()))
		case *heddlev1.RetryPolicy:
			o.Retry = new(retryOf(sent))
		default:
			to.Set(from.Convert(to.Type()))
		}
	}
}

// jobFields is what a JobSpec and KindDefaults have in common.
type jobFields interface {
	GetQueue() string
	GetPriority() int32
	GetKey() string
	GetTenant() string
	GetUses() []string
	GetOptions() *heddlev1.JobOptions
}

// uniqueFields is what a Submission and KindDefaults have in common.
type uniqueFields interface {
	GetUniqueFor() *durationpb.Duration
	GetOnConflict() heddlev1.OnConflict
	GetFreeOnFailure() bool
}

// optionsOf reads back the options that both a submitted job and the stored defaults of a kind can have.
func optionsOf(job jobFields, unique uniqueFields) JobOptions {
	o := JobOptions{
		Queue:         job.GetQueue(),
		Priority:      int(job.GetPriority()),
		Key:           job.GetKey(),
		Tenant:        job.GetTenant(),
		Uses:          job.GetUses(),
		UniqueFor:     unique.GetUniqueFor().AsDuration(),
		OnConflict:    Conflict(max(unique.GetOnConflict()-1, 0)),
		FreeOnFailure: unique.GetFreeOnFailure(),
	}
	o.readProto(job.GetOptions())
	return o
}
