package chaos

import (
	"context"
	"errors"
	"io"
	"sync"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// The procedures behind the calls of a handler.
const (
	addNowCall     = heddlev1connect.WorkflowServiceAppendProcedure
	resultCall     = heddlev1connect.WorkerServiceReadResultsProcedure
	stepCall       = heddlev1connect.WorkerServiceStoreStepsProcedure
	allResultsCall = heddlev1connect.WorkflowServiceResultsProcedure
)

// callGates is an interceptor that holds a worker's calls until a fault is in place. It holds a request after the SDK has
// chosen its engine, and a stream of results after the first page. It never injects an error itself.
type callGates struct {
	opened chan struct{}
	// open releases all calls permanently.
	open func()

	mu    sync.Mutex
	gates map[string]*callGate // by procedure
}

type callGate struct {
	engineURL string // the destination of the last held call
	finished  bool   // whether a held call has finished
	err       error  // the error of the first one that did
}

func newCallGates() *callGates {
	opened := make(chan struct{})
	return &callGates{opened: opened, open: sync.OnceFunc(func() { close(opened) }), gates: make(map[string]*callGate)}
}

// hold closes the gate of a procedure.
func (g *callGates) hold(procedure string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gates[procedure] = &callGate{}
}

// state returns a copy of a gate that hold has closed.
func (g *callGates) state(procedure string) callGate {
	g.mu.Lock()
	defer g.mu.Unlock()
	return *g.gates[procedure]
}

// pass waits while the gate of a procedure is closed. The returned function records how the call finishes.
func (g *callGates) pass(procedure string, engine connect.Peer) (finish func(error)) {
	g.mu.Lock()
	gate := g.gates[procedure]
	if gate == nil || g.isOpen() {
		g.mu.Unlock()
		return func(error) {}
	}
	gate.engineURL = "http://" + engine.Addr
	g.mu.Unlock()
	<-g.opened
	return func(err error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if !gate.finished {
			gate.finished, gate.err = true, err
		}
	}
}

func (g *callGates) isOpen() bool {
	select {
	case <-g.opened:
		return true
	default:
		return false
	}
}

func (g *callGates) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		finish := g.pass(req.Spec().Procedure, req.Peer())
		res, err := next(ctx, req)
		finish(err)
		return res, err
	}
}

func (g *callGates) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return &gatedStream{StreamingClientConn: next(ctx, spec), gates: g}
	}
}

func (*callGates) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// gatedStream passes its gate once it has delivered the first page of a batch's results.
type gatedStream struct {
	connect.StreamingClientConn
	gates        *callGates
	hasDelivered bool
	finish       func(error) // nil before the gate
}

func (s *gatedStream) Receive(message any) error {
	if s.hasDelivered && s.finish == nil {
		s.finish = s.gates.pass(allResultsCall, s.Peer())
	}
	err := s.StreamingClientConn.Receive(message)
	switch {
	case s.finish == nil:
		page, _ := message.(*heddlev1.ResultsResponse)
		s.hasDelivered = page.GetBatch()
	case errors.Is(err, io.EOF):
		s.finish(nil)
	case err != nil:
		s.finish(err)
	}
	return err
}
