package api

import (
	"net/http"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// newIntake returns the handler that limits the size and the memory of the requests to next.
func newIntake(next http.Handler, config Config) *intake.Handler {
	classified := make(map[string]intake.Method)
	eachMethod(func(path string, descriptor protoreflect.MethodDescriptor) {
		classified[path] = intake.Method{Descriptor: descriptor, Class: intakeClassOf(path, descriptor)}
	})
	return intake.New(next, intake.Config{
		Methods:         classified,
		MaxRequestBytes: config.MaxRequest,
		Admit: func(r *http.Request) error {
			return auditRefusal(r.Context(), admitRequest(r, config.Gate, config.Limits))
		},
		ToConnectError: toConnectError,
	})
}

// intakeClassOf derives from the table of methods which limits apply to the requests of one of them.
func intakeClassOf(path string, descriptor protoreflect.MethodDescriptor) intake.Class {
	switch required := permissionFor(path); {
	case path == heddlev1connect.ApprovalServiceAnswerProcedure:
		return intake.PublicForm
	case required.public:
		return intake.Public
	case required.role == access.Viewer && (IsLong(path) || descriptor.IsStreamingServer()):
		return intake.WaitingRead
	case required.role == access.Worker && IsLong(path):
		return intake.WorkerWait
	case path == heddlev1connect.WorkerServiceTellProcedure:
		return intake.WorkerNews
	case required.role == access.Worker:
		return intake.WorkerReport
	case required.changesState, required.peersOnly:
		return intake.Change
	default:
		return intake.Read
	}
}

// admitRequest refuses a request before its body is read, if the caller lacks the role for the
// method, or if a header announces a graph with too many nodes. gate may be nil.
func admitRequest(r *http.Request, gate *access.Gate, limits wire.Limits) error {
	if gate != nil {
		if err := (authorizer{gate}).check(r.Context(), r.URL.Path); err != nil {
			return err
		}
	}
	announced := r.Header.Get(header.Nodes)
	if announced == "" {
		return nil
	}
	nodes, err := strconv.Atoi(announced)
	if err != nil {
		return wire.Invalid(header.Nodes, "%q is not a number", announced)
	}
	return wire.Within("graph", limits.CheckNodeCount(nodes))
}
