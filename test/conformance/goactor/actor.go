// Package goactor is the actor of the Go SDK. The README of the conformance suite says what an actor does.
package goactor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"connectrpc.com/connect"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkcodec"
)

// actor is the state that scripts and commands share.
type actor struct {
	*Client
	worker  *heddle.Worker
	release atomic.Int64

	mu         sync.Mutex // also orders the lines of standard output
	lastEffect int
	waiting    map[int]chan script // by the ids of effects
}

// Run runs the actor until its worker has stopped, or standard input has ended. Tests break it with interceptors.
func Run(interceptors ...connect.Interceptor) error {
	slots, slotsErr := strconv.Atoi(os.Getenv("ACTOR_SLOTS"))
	stopMs, stopErr := strconv.Atoi(os.Getenv("ACTOR_STOP_MS"))
	if err := errors.Join(slotsErr, stopErr); err != nil {
		return fmt.Errorf("ACTOR_SLOTS and ACTOR_STOP_MS: %w", err)
	}
	client, err := NewClient(strings.Split(os.Getenv("HEDDLE_ENGINE"), ","), os.Getenv("ACTOR_QUEUE"), os.Getenv("ACTOR_KEYS"), interceptors...)
	if err != nil {
		return err
	}
	a := &actor{Client: client, waiting: map[int]chan script{}}
	a.worker = heddle.NewWorker(client.sdk, heddle.WorkerConfig{
		Queues: []string{client.queue}, Slots: slots, StopTimeout: millis(stopMs).duration(), StopGrace: time.Hour,
	})
	scriptJob.Handle(a.worker, a.handleJob)
	for _, kind := range scriptFlows {
		kind.Handle(a.worker, a.flowFunction(kind))
	}
	a.handleVersioned()

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	a.print(object{"lacks": []string{"branches"}})
	ended := make(chan error, 2)
	go func() { ended <- a.worker.Run(ctx) }()
	go func() { ended <- a.readCommands(ctx) }()
	return <-ended
}

func codecsOf(keyFile string) ([]heddle.Codec, error) {
	if keyFile == "" {
		return nil, nil
	}
	encryption, err := sdkcodec.NewEncryption([]byte(keyFile))
	return []heddle.Codec{encryption}, err
}

func (a *actor) print(line object) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		panic(err)
	}
}

func (a *actor) readCommands(ctx context.Context) error {
	input := json.NewDecoder(os.Stdin)
	for {
		var c Command
		err := input.Decode(&c)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read a command: %w", err)
		}
		go a.carryOut(ctx, c)
	}
}

func (a *actor) carryOut(ctx context.Context, c Command) {
	switch c.Do {
	case "resume":
		a.mu.Lock()
		defer a.mu.Unlock()
		a.waiting[c.ID] <- c.Script
		delete(a.waiting, c.ID)
	case "deploy":
		a.release.Store(c.Release)
		a.print(c.response(nil, nil))
	case "preview":
		a.print(c.response(a.preview(ctx, c.Run)))
	default:
		a.print(a.Respond(ctx, c))
	}
}

// interruptions names the causes with which the context of a handler ends.
var interruptions = map[string]error{
	"cancelled": heddle.ErrCancelled, "timeout": heddle.ErrTimeout, "lost": heddle.ErrLeaseLost, "shutdown": heddle.ErrShutdown,
}

// awaitEffect prints an effect, and returns the script with which the suite resumes it.
func (a *actor) awaitEffect(ctx context.Context, name string) (script, error) {
	resumed := make(chan script, 1)
	a.mu.Lock()
	a.lastEffect++
	id := a.lastEffect
	a.waiting[id] = resumed
	a.mu.Unlock()

	a.print(object{"effect": name, "id": id, "attempt": heddle.JobInfo(ctx).Attempt, "key": heddle.IdempotencyKey(ctx)})
	select {
	case rest := <-resumed:
		return rest, nil
	case <-ctx.Done():
	}
	cause := context.Cause(ctx)
	for reason, err := range interruptions {
		if errors.Is(cause, err) {
			a.print(object{"interrupted": reason, "id": id})
		}
	}
	return nil, cause
}
