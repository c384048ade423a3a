package api

import (
	"cmp"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/audit"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// recordRead records of which runs a response has payloads. Those are the fields that an engine can hide from viewers.
// The busiest methods have cases of their own, which need no reflection.
func (c *auditedCall) recordRead(request, response proto.Message) {
	if searchesArgs(request) {
		c.recorder.RecordOnce(c.readAct("search arguments", c.methodName()))
	}
	if poll, ok := response.(*heddlev1.PollResponse); ok {
		c.recordLeases(poll.GetLeases())
		return
	}
	if !mayHoldPayload(response.ProtoReflect().Descriptor(), nil) {
		return
	}
	var search payloadSearch
	ends, isWaitMany := response.(*heddlev1.WaitManyResponse)
	shared, isReadResults := response.(*heddlev1.ReadResultsResponse)
	switch {
	case isReadResults:
		asked, _ := request.(*heddlev1.ReadResultsRequest)
		search.visitSharedResults(asked.GetReads(), shared.GetResults())
	case isWaitMany:
		awaited, _ := request.(*heddlev1.WaitManyRequest)
		search.visitEnds(awaited.GetRuns(), ends.GetEnds())
	case permissionFor(c.request.URL.Path).role == access.Worker:
		search.found = true
	default:
		search.visitMessage(response.ProtoReflect(), runNamedBy(request))
	}
	if !search.found {
		return
	}
	note := c.methodName()
	if schedule, ok := request.(*heddlev1.ScheduleServiceGetRequest); ok {
		note += " " + schedule.GetName()
	}
	c.recorder.RecordOnce(c.readAct("read payloads", note), search.runs...)
}

// recordLeases records from which queues a worker gets jobs. The history says which worker ran each job, and an entry for
// each would be a third write of it.
func (c *auditedCall) recordLeases(leases []*heddlev1.Lease) {
	for i, lease := range leases {
		if i == 0 || lease.GetQueue() != leases[i-1].GetQueue() {
			c.recorder.RecordOnce(c.readAct("take jobs", lease.GetQueue()))
		}
	}
}

// readAct leaves out the address of a caller without an account, who could otherwise get an entry for each address that
// they claim.
func (c *auditedCall) readAct(action, note string) audit.Act {
	act := c.act(audit.Read, action)
	act.Note = note
	if c.caller.Name == access.Anonymous || c.caller.Role == access.Nobody {
		act.Address = ""
	}
	return act
}

// payloadSearch finds the payloads in a response.
type payloadSearch struct {
	found bool
	runs  []uid.Workflow // those that the payloads belong to, perhaps repeated
	// lastID is the argument of the last addRun.
	lastID string
}

// visitMessage searches a message. Its payloads belong to the run that it names, or else to that of the message around it.
func (s *payloadSearch) visitMessage(message protoreflect.Message, enclosingRun string) {
	run := cmp.Or(runNamedBy(message.Interface()), enclosingRun)
	for _, field := range fieldsToSearch(message.Descriptor()) {
		switch {
		case !message.Has(field.FieldDescriptor):
		case field.isPayload:
			s.addRun(run)
		case field.IsList():
			list := message.Get(field.FieldDescriptor).List()
			for i := range list.Len() {
				s.visitMessage(list.Get(i).Message(), run)
			}
		default:
			s.visitMessage(message.Get(field.FieldDescriptor).Message(), run)
		}
	}
}

// addRun notes a payload. The jobs of a page mostly belong to one run, which is added only once for them.
func (s *payloadSearch) addRun(id string) {
	s.found = true
	if id != s.lastID {
		s.runs, s.lastID = appendRun(s.runs, id), id
	}
}

// searchedField is a payload, or a field whose messages may hold one.
type searchedField struct {
	protoreflect.FieldDescriptor
	isPayload bool
}

// searchedFieldsCache has the results of fieldsToSearch.
var searchedFieldsCache sync.Map // from protoreflect.MessageDescriptor to []searchedField

func fieldsToSearch(descriptor protoreflect.MessageDescriptor) []searchedField {
	if cached, ok := searchedFieldsCache.Load(descriptor); ok {
		return cached.([]searchedField)
	}
	var fields []searchedField
	for i := range descriptor.Fields().Len() {
		field := descriptor.Fields().Get(i)
		hasMessages := field.Message() != nil && !field.IsMap() // no map of the API has messages with payloads
		if isPayload := isPayloadField(field); isPayload || (hasMessages && mayHoldPayload(field.Message(), nil)) {
			fields = append(fields, searchedField{field, isPayload})
		}
	}
	searchedFieldsCache.Store(descriptor, fields)
	return fields
}

func (s *payloadSearch) visitEnds(awaited []*heddlev1.AwaitedRun, ends []*heddlev1.RunEnd) {
	for _, end := range ends {
		if len(end.GetResult()) > 0 {
			var run uid.Workflow
			copy(run[:], awaited[end.GetPlace()].GetWorkflowId())
			s.found = true
			s.runs = append(s.runs, run)
		}
	}
}

func (s *payloadSearch) visitSharedResults(reads []*heddlev1.ResultRead, results []*heddlev1.SharedResult) {
	for _, result := range results {
		var run uid.Workflow
		copy(run[:], reads[result.GetReads()[0]].GetLease().GetWorkflowId()) // all readers of a result are in its run
		s.found = true
		s.runs = append(s.runs, run)
	}
}
