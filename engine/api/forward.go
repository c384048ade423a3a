package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/internal/forward"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// Other packages use these types of engine/internal/forward to tell the API where the leader is.
type (
	// Routing says how calls reach the leader.
	Routing = forward.Routing
	// Leadership knows which engine leads.
	Leadership = forward.Leadership
	// LeaderLocation says where the leader is.
	LeaderLocation = forward.LeaderLocation
)

// newForwarder returns the handler that sends the calls that need the leader there, and all others to local.
func newForwarder(local http.Handler, config Config, routing Routing) *forward.Handler {
	routing.Transport = auditedTransport{cmp.Or(routing.Transport, http.DefaultTransport)}
	return forward.New(local, forward.Config{
		Routing:           routing,
		ServedBy:          func(path string) forward.ServedBy { return methods[path].servedBy },
		CheckForOldLeader: func(r *http.Request, body []byte) error { return checkForOldLeader(r, body, config.MaxRequest) },
		MaxRequestBytes:   config.MaxRequest,
		Gate:              config.Gate,
		WithRetryAfter:    withRetryAfter,
		Logger:            config.Logger,
	})
}

var (
	errUnsafeLeader = errors.New("the leader runs an earlier release, which lacks the safety checks of retries, dismissals and reruns; finish the upgrade, and then repeat the repair")
	errCannotMove   = errors.New("the leader runs an earlier release, which cannot move jobs; finish the upgrade, and then repeat the move")
	errCannotGiveUp = errors.New("the leader runs an earlier release, which cannot resolve failures in bulk; finish the upgrade, or resolve them one by one")
)

// checkForOldLeader refuses a call that retries, dismisses, reruns or moves jobs, singly or in bulk. It also refuses
// a dry run with an option that the leader would ignore.
func checkForOldLeader(r *http.Request, body []byte, maxBytes int) error {
	switch r.URL.Path {
	case rpc.WorkflowServiceRetryProcedure, rpc.WorkflowServiceDismissProcedure, rpc.WorkflowServiceRerunProcedure, rpc.JobServiceRetryWithProcedure:
		return errUnsafeLeader
	case rpc.OperationServiceStartProcedure:
		switch action := decodeCall[heddlev1.OperationServiceStartRequest](r, body, maxBytes).GetAction(); {
		case action == heddlev1.Action_ACTION_MOVE:
			return errCannotMove
		case action == heddlev1.Action_ACTION_GIVE_UP:
			return errCannotGiveUp
		case model.IsRepair(action):
			return errUnsafeLeader
		}
	case rpc.OperationServiceCountProcedure:
		switch count := decodeCall[heddlev1.OperationServiceCountRequest](r, body, maxBytes); {
		case count.GetAction() == heddlev1.Action_ACTION_MOVE:
			return errCannotMove
		case count.GetAction() == heddlev1.Action_ACTION_GIVE_UP:
			return errCannotGiveUp
		case count.GetAction() == heddlev1.Action_ACTION_RERUN || count.GetSkip():
			return errUnsafeLeader
		}
	case rpc.OperationServicePlanProcedure:
		for _, c := range decodeCall[heddlev1.OperationServicePlanRequest](r, body, maxBytes).GetCommands() {
			if c.GetDismiss().GetSkip() || c.GetRerun().GetOnly() || c.GetRerun().GetUnstarted() {
				return errUnsafeLeader
			}
		}
	}
	return nil
}

// decodeCall returns the message of a call, or nil if it is malformed; the leader rejects such a call. Only a handler can
// decode it, because it may use any protocol and compression.
func decodeCall[Request any](r *http.Request, body []byte, maxBytes int) (message *Request) {
	keep := func(_ context.Context, req *connect.Request[Request]) (*connect.Response[heddlev1.OperationServiceStartResponse], error) {
		message = req.Msg
		return connect.NewResponse(&heddlev1.OperationServiceStartResponse{}), nil
	}
	call := r.Clone(r.Context())
	call.Body = io.NopCloser(bytes.NewReader(body))
	connect.NewUnaryHandler(r.URL.Path, keep, connect.WithReadMaxBytes(maxBytes)).ServeHTTP(discardedResponse{http.Header{}}, call)
	return message
}

// discardedResponse is an http.ResponseWriter that sends nothing.
type discardedResponse struct{ header http.Header }

func (d discardedResponse) Header() http.Header       { return d.header }
func (discardedResponse) Write(p []byte) (int, error) { return len(p), nil }
func (discardedResponse) WriteHeader(int)             {}
