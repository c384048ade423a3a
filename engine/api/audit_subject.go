package api

import (
	"strconv"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// runNamedBy returns the id of the run or job that a request or a part of a response is about, or "".
func runNamedBy(message proto.Message) string {
	switch m := message.(type) {
	case interface{ GetWorkflowId() string }:
		return m.GetWorkflowId()
	case interface {
		GetMessages() *heddlev1.UnreadSelection
	}:
		return m.GetMessages().GetId()
	case *heddlev1.OperationServiceStartRequest, *heddlev1.OperationServiceStopRequest, *heddlev1.OperationServiceGetRequest,
		*heddlev1.Operation, *heddlev1.ClusterServiceRemoveRequest, *heddlev1.FlowMessage, *heddlev1.Submission:
		return "" // their ids are not those of runs
	case interface{ GetId() string }:
		return m.GetId()
	}
	return ""
}

// appendRun appends the run that the id of a run or job names. It ignores any other text.
func appendRun(runs []uid.Workflow, id string) []uid.Workflow {
	id, _, _ = strings.Cut(id, "/")
	run, err := uuid.Parse(id)
	if err != nil {
		return runs
	}
	return append(runs, uid.Workflow(run))
}

// subjectOf returns what a change is about apart from its run, such as the name of a queue or what was decided.
func subjectOf(request proto.Message) string {
	var subject string
	switch m := request.(type) {
	case *heddlev1.OpenSessionRequest:
		subject = m.GetWorker()
	case *heddlev1.OperationServiceStartRequest:
		subject = strings.ToLower(strings.TrimPrefix(m.GetAction().String(), "ACTION_"))
		if m.GetSkip() {
			subject = "skip"
		}
	case *heddlev1.OperationServiceStopRequest:
		subject = m.GetId()
	case *heddlev1.ClusterServiceRemoveRequest:
		subject = m.GetId()
	case *heddlev1.ClusterServiceTransferRequest:
		subject = m.GetTo()
	case *heddlev1.SessionServiceDrainRequest:
		subject = "session " + strconv.FormatUint(m.GetSession(), 10)
	case *heddlev1.KindServicePutRequest:
		subject = m.GetDefaults().GetKind()
	case *heddlev1.KindServiceDeleteRequest:
		subject = m.GetKind()
	case *heddlev1.LimitServicePutRequest:
		subject = m.GetLimit().GetMatch()
	case *heddlev1.LimitServiceDeleteRequest:
		subject = m.GetMatch()
	case *heddlev1.ScheduleServicePutRequest:
		subject = m.GetSchedule().GetName()
	case interface{ GetDecision() *heddlev1.Decision }:
		subject = "yes"
		if m.GetDecision().GetReject() != "" {
			subject = "no"
		}
	case interface{ GetName() string }:
		subject = m.GetName()
	case interface{ GetOwner() string }:
		subject = m.GetOwner()
	case interface{ GetQueue() string }:
		subject = m.GetQueue()
	case interface{ GetResource() string }:
		subject = m.GetResource()
	}
	return textcut.Excerpt(subject)
}
