package sdktest

import (
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/hooks"
)

// hookSet has the middleware and propagators of an engine. The zero value has none.
type hookSet struct {
	client  *heddle.Client
	worker  *heddle.Worker
	wrapped map[string]heddle.HandlerFunc // by kind; as on a worker, middleware wraps a handler only once
}

// UseHooks runs handlers and flows with the worker config's Middleware and StepMiddleware, and with the client
// config's propagators and middleware. [Post], [PostOrStart] and [Send] then go through the client's
// MessageMiddleware.
//
// UseHooks returns the configured client, like [Engine.Client]. Use this client to submit and post if your propagators
// need values from your context.
func (e *Engine) UseHooks(client heddle.ClientConfig, worker heddle.WorkerConfig) *heddle.Client {
	e.t.Helper()
	c := e.Client(client)
	defer e.lock()()
	e.hooks = hookSet{client: c, worker: heddle.NewWorker(c, worker), wrapped: map[string]heddle.HandlerFunc{}}
	return c
}

// hookedHandler returns the handler of a kind inside the hooks, or nil if there is no handler.
func (e *Engine) hookedHandler(kind string) heddle.HandlerFunc {
	e.t.Helper()
	if e.hooks.worker == nil || e.handlers[kind] == nil {
		return e.handlers[kind]
	}
	if e.hooks.wrapped[kind] == nil {
		h, err := hooks.WrapHandler(e.hooks.worker, kind, e.handlers[kind])
		if err != nil {
			e.t.Fatalf("sdktest: %v", err)
		}
		e.hooks.wrapped[kind] = h
	}
	return e.hooks.wrapped[kind]
}

// passHooks passes a message of the test through the hooks, and sets its headers. seen says whom it is for. The engine must not be locked.
func (e *Engine) passHooks(m *message, seen heddle.OutgoingMessage) (err error) {
	unlock := e.lock()
	client := e.hooks.client
	unlock()
	seen.Signal = m.signal
	seen.Value = m.value
	m.headers, err = hooks.MessageHeaders(e.t.Context(), client, seen)
	return err
}
