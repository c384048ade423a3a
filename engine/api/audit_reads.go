package api

import (
	"cmp"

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
}

// visitMessage searches a message. Its payloads belong to the run that it names, or else to that of the message around it.
func (s *payloadSearch) visitMessage(message protoreflect.Message, enclosingRun string) {
	if !mayHoldPayload(message.Descriptor(), nil) {
		return
	}
	run := cmp.Or(runNamedBy(message.Interface()), enclosingRun)
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case isPayloadField(field):
			s.found = true
			s.runs = appendRun(s.runs, run)
		case field.Message() == nil, field.IsMap(): // no map of the API has messages with payloads
		case field.IsList():
			for i := range value.List().Len() {
				s.visitMessage(value.List().Get(i).Message(), run)
			}
		default:
			s.visitMessage(value.Message(), run)
		}
		return true
	})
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
