package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/internal/program/stoptime"
)

// defaultRunTimeouts add up to less than the 30 seconds that Kubernetes waits for a stop.
var defaultRunTimeouts = runTimeouts{
	functions: stoptime.Limits{Handlers: 15 * time.Second, Grace: 3 * time.Second, Reports: 4 * time.Second, Close: time.Second},
	engine:    5*time.Second - abandonedCallTimeout,
}

// runTimeouts say how long Run waits for its functions to stop, and then for the engine.
type runTimeouts struct {
	functions stoptime.Limits
	engine    time.Duration
}

// Run starts the engine, unless [Engine.Start] was already called, and runs each of the given functions in its own
// goroutine. Typical functions are a worker's Run method, or a function that runs a web server. When ctx is done,
// Run cancels the functions' contexts and waits for them to return. It stops the engine last, so that workers can
// still report their results.
//
// Run returns nil if ctx is done and everything has stopped. If a function returns an error, or the engine fails,
// Run stops everything and returns the error. A function that returns nil leaves the others running.
//
// Shutdown takes at most 28 seconds. A worker's handlers get up to 15 seconds to finish, even if its StopTimeout is
// longer, and 3 more seconds after their contexts are cancelled. "docker stop" and Compose wait only 10 seconds by
// default, so use "docker stop -t 30", or stop_grace_period: 30s.
//
// Pass your web server as one of the functions, as the example does, so that its open requests can use the engine until
// they finish. Workers in the same program should then use [Engine.HTTPClient]. If they call the engine through your
// server instead, that server must keep running until Run returns.
func (e *Engine) Run(ctx context.Context, functions ...func(context.Context) error) error {
	if e.state.Load() != stateStarted {
		if err := e.Start(ctx); err != nil {
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil // asked to stop before it was ready
			}
			return err
		}
	}
	functionsCtx, stopFunctions := context.WithCancel(stoptime.With(ctx, e.runTimeouts.functions))
	defer stopFunctions()
	returned := make(chan error, len(functions))
	for _, f := range functions {
		go func() { returned <- f(functionsCtx) }()
	}
	running := len(functions)
	var errs []error
	for len(errs) == 0 && functionsCtx.Err() == nil {
		select {
		case err := <-returned:
			running--
			errs = append(errs, unexpectedErrors(functionsCtx, err)...)
		case err := <-e.fatal:
			errs = append(errs, err)
		case <-ctx.Done():
		}
	}
	stopFunctions()

	stopBegan := time.Now()
	timeout := time.NewTimer(e.runTimeouts.functions.Total())
	defer timeout.Stop()
	for running > 0 {
		select {
		case err := <-returned:
			running--
			errs = append(errs, unexpectedErrors(functionsCtx, err)...)
		case <-timeout.C:
			errs = append(errs, fmt.Errorf("engine: %d of the functions passed to Run did not return within %s of being told to stop, and were abandoned", running, e.runTimeouts.functions.Total()))
			running = 0
		}
	}
	// The engine also gets the time that the functions have not used.
	remaining := e.runTimeouts.functions.Total() + e.runTimeouts.engine - time.Since(stopBegan)
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), remaining)
	defer cancel()
	return errors.Join(append(errs, e.Stop(stopCtx))...)
}

// unexpectedErrors returns the error of one of Run's functions as a slice. The slice is empty if there is no
// error, or if the error only says that the function has stopped because ctx has ended.
func unexpectedErrors(ctx context.Context, err error) []error {
	ctxErr := ctx.Err()
	stoppedAsAsked := ctxErr != nil && (errors.Is(err, ctxErr) || errors.Is(err, http.ErrServerClosed))
	if err == nil || stoppedAsAsked {
		return nil
	}
	return []error{err}
}
