package attempt

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/failedstep"
)

// StoredSteps is what earlier attempts have stored of their work.
type StoredSteps struct {
	Steps map[string][]byte
	// Life counts how often the job has begun anew.
	Life int32
}

// ErrDone is wrapped by the error of a handler that wanted to finish its job in a
// transaction, when an earlier attempt had done so. The job has succeeded.
var ErrDone = errors.New("an earlier attempt has finished the job already, and its result counts")

// memory is what an attempt knows of the steps of its job.
type memory struct {
	running    atomic.Int32 // steps
	thenInStep atomic.Bool

	mu     sync.Mutex
	read   bool
	stored StoredSteps
	used   map[string]struct{} // names, by this attempt
	count  int
	bytes  int
	// broken is why a failure is not stored. No step may rest on that failure.
	broken error
	done   bool // it has tried to finish the job itself
}

// memory of a; most attempts have none.
func (a *Attempt) memory() *memory {
	if m := a.steps.Load(); m != nil {
		return m
	}
	a.steps.CompareAndSwap(nil, &memory{used: make(map[string]struct{})})
	return a.steps.Load()
}

// UsedSteps reports whether the attempt has asked for steps.
func (a *Attempt) UsedSteps() bool { return a.steps.Load() != nil }

// TriedToFinishInTx reports whether the attempt has tried to finish the job in a transaction of its
// own.
func (a *Attempt) TriedToFinishInTx() bool {
	m := a.steps.Load()
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.done
}

// learn reads what is stored, the first time (m.mu is held).
func (m *memory) learn(ctx context.Context, from Backend) error {
	if m.read {
		return nil
	}
	stored, err := from.ReadSteps(ctx)
	if err != nil {
		return err
	}
	m.read, m.stored, m.count = true, stored, len(stored.Steps)
	for _, result := range stored.Steps {
		m.bytes += len(result)
	}
	return nil
}

// begin takes a name, or gives what is stored under it.
func (m *memory) begin(ctx context.Context, from Backend, name string) (result []byte, stored bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, twice := m.used[name]; twice {
		return nil, false, fmt.Errorf("this attempt has used the name already; give each step a name of its own, in a loop with the item, such as %q", name+"/7")
	}
	if m.broken != nil {
		return nil, false, m.broken
	}
	if err := m.learn(ctx, from); err != nil {
		return nil, false, err
	}
	result, stored = m.stored.Steps[name]
	if stored {
		m.used[name] = struct{}{}
		return result, true, nil
	}
	if why, failed := m.stored.Steps[failedstep.Name(name)]; failed {
		return nil, false, readFailure(why)
	}
	switch {
	case m.count >= bounds.Steps:
		return nil, false, fmt.Errorf("the job has stored %d steps, and more are not allowed; do several pieces of work in one step, or divide the work among several jobs", m.count)
	case m.bytes >= bounds.StepBytes:
		return nil, false, fmt.Errorf("the results of the job's steps have %d MiB, and more are not allowed; keep large results elsewhere, and return where they are", bounds.StepBytes>>20)
	}
	m.used[name] = struct{}{}
	m.count++
	return nil, false, nil
}

// undo gives the name of a step back that has failed: the handler may try it again.
func (m *memory) undo(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.used, name)
	m.count--
}

func (m *memory) keep(size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes += size
}

// Step returns what is stored under a name. If that is nothing, it runs do and stores its
// result before it returns, or its error if that is final.
func (a *Attempt) Step(ctx context.Context, name string, do func(context.Context) ([]byte, error)) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if a.Lease.GetFlow() {
		return nil, NoRetry(fmt.Errorf("step %q: %w", name, ErrInFlow))
	}
	m := a.memory()
	result, stored, err := m.begin(ctx, a.Backend, name)
	if failure := (*storedFailure)(nil); errors.As(err, &failure) {
		return nil, NoRetry(failure)
	} else if err != nil {
		return nil, fmt.Errorf("step %q: %w", name, err)
	}
	if stored {
		return result, nil
	}
	returned := false
	defer func() {
		if !returned {
			m.undo(name)
		}
	}()
	start := time.Now()
	result, err = m.run(context.WithValue(ctx, stepKey{}, stepKeys{a.stepKey(name), a.jobKey().Step(name)}), a.WrappedStep(name, do))
	if err != nil {
		return nil, a.failed(ctx, name, err, time.Since(start))
	}
	returned = true
	result, err = a.Backend.StoreStep(ctx, name, result, time.Since(start))
	if err != nil {
		return nil, fmt.Errorf("step %q has run, but its result is not stored: %w", name, err)
	}
	m.keep(len(result))
	return result, nil
}

// stepKey is the context key for that of a step.
type stepKey struct{}

func (a *Attempt) stepKey(name string) string {
	var workflow uuid.UUID
	copy(workflow[:], a.Lease.GetWorkflowId())
	return uuid.NewSHA1(workflow, fmt.Appendf(nil, "%d/%s", a.Lease.GetNode(), name)).String()
}

// StepKey is the key of the step that runs, or "".
func StepKey(ctx context.Context) string {
	keys, _ := ctx.Value(stepKey{}).(stepKeys)
	return keys.numbered
}

// FinishInTx lets a handler finish its job in a transaction of its own: write inserts a row
// under the life of the job. It may be called again, for a transaction that is tried again.
func (a *Attempt) FinishInTx(ctx context.Context, result []byte, write func(life int32) error) error {
	if a.Lease.GetFlow() {
		return NoRetry(ErrInFlow)
	}
	if a.ThenGraph != nil {
		return errors.New("nodes added with Then are not part of the transaction; submit what follows with Submit of sdkpgx or sdksql, in the same transaction")
	}
	life, err := a.memory().finish(ctx, a.Backend)
	if err != nil {
		return err
	}
	return a.Backend.FinishInTx(result, func() error { return write(life) })
}

func (m *memory) finish(ctx context.Context, from Backend) (life int32, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.learn(ctx, from); err != nil {
		return 0, err
	}
	m.done = true
	return m.stored.Life, nil
}
