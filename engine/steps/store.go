package steps

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/group"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// One transaction stores at most maxGroupSteps steps, with about maxGroupBytes of results.
	maxGroupSteps = 500
	maxGroupBytes = 8 << 20
	// maxPendingBytes bounds the results that wait to be written. Workers have to send further steps again.
	maxPendingBytes = 128 << 20
)

// item is a step that waits to be written, or a barrier.
type item struct {
	model.Step
	session            uint64
	lease              fsm.Lease
	renewedMaxAttempts int16           // as in jobUsage
	index              int             // among the steps of its call of Store
	responseCh         chan<- response // its buffer holds all responses of that call, so a send never blocks
	// reached is set only for a barrier, which has no step. It is closed when all earlier items are written.
	reached chan struct{}
}

// response is the result for the step at index in a call of Store.
type response struct {
	index int
	model.StoredStep
}

func (it *item) respond(v model.Verdict, why string) {
	it.responseCh <- response{it.index, model.StoredStep{Reported: model.Reported{Verdict: v, Reason: why}}}
}

// Store stores steps of a session's running attempts, and waits until they are durable, at most for the time that
// Config allows. It returns a result for each step, in the same order.
func (s *Steps) Store(ctx context.Context, session uint64, steps []model.Step) []model.StoredStep {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.StoreTimeout)
	defer cancel()
	responses := make([]model.StoredStep, len(steps))
	responseCh := make(chan response, len(steps))
	var items []*item
	for i, step := range steps {
		lease, renewal, err := s.checkStep(ctx, session, &step)
		if err != nil {
			responses[i].Reported = refusal(err)
			continue
		}
		responses[i].Reported = model.Reported{Verdict: model.Resend, Reason: "not yet durable"}
		items = append(items, &item{Step: step, session: session, lease: lease, renewedMaxAttempts: renewal, index: i, responseCh: responseCh})
	}
	s.push(items)
	for range items {
		select {
		case a := <-responseCh:
			responses[a.index] = a.StoredStep
		case <-ctx.Done():
			return responses
		}
	}
	return responses
}

// checkStep checks that the lease of a step is valid, and that its job may store another one. renewal is as
// jobUsage.renewedMaxAttempts.
func (s *Steps) checkStep(ctx context.Context, session uint64, step *model.Step) (lease fsm.Lease, renewal int16, err error) {
	lease, err = s.admit(session, raftsched.HeldLease{Job: step.Job, ID: step.Lease})
	if err != nil {
		return lease, 0, err
	}
	used, known := s.usage.get(step.Job, step.Lease)
	if !known && s.cfg.HadStoredNothing != nil && s.cfg.HadStoredNothing(lease) {
		used = jobUsage{leaseID: step.Lease}
		s.usage.put(step.Job, used)
	} else if !known {
		used, err = s.readUsage(ctx, step.Job, step.Lease)
		if err != nil {
			return lease, 0, err
		}
	}
	if used.checkRoomFor(len(step.Result)) != nil {
		err = s.recheckRoomFor(ctx, step, lease)
	}
	return lease, used.renewedMaxAttempts, err
}

// recheckRoomFor asks the database whether a job that seems to be full has room for a step. A worker sends a step
// again if it gets no response. Such a step needs no room, but the cache counts it each time.
func (s *Steps) recheckRoomFor(ctx context.Context, step *model.Step, lease fsm.Lease) error {
	used, err := s.readUsage(ctx, step.Job, step.Lease)
	if err != nil {
		return err
	}
	found, err := s.handlerQueries.FindSteps(ctx, findParams([]*item{{Step: *step, lease: lease}}))
	if err != nil {
		return fmt.Errorf("read the steps of job %s: %w", step.Job, err)
	}
	if len(found) > 0 && found[0].Result != nil {
		return nil
	}
	return used.checkRoomFor(len(step.Result))
}

// refusal returns the response to a step that was not accepted because of err.
func refusal(err error) model.Reported {
	verdict := model.Resend
	switch {
	case errors.Is(err, raftsched.ErrStaleLease):
		verdict = model.Stale
	case errors.Is(err, errFull):
		verdict = model.Invalid
	}
	return model.Reported{Verdict: verdict, Reason: err.Error()}
}

// WaitForPending waits until the steps that have arrived so far are written, or ctx ends. Call it before the leases of a
// session are given back, so that the next attempts find those steps.
func (s *Steps) WaitForPending(ctx context.Context) {
	s.mu.Lock()
	if !s.isWriting {
		s.mu.Unlock()
		return
	}
	barrier := &item{reached: make(chan struct{})}
	s.pending = append(s.pending, barrier)
	s.mu.Unlock()
	select {
	case <-barrier.reached:
	case <-ctx.Done():
	}
}

// push passes steps to writeLoop, which it starts if necessary.
func (s *Steps) push(items []*item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range items {
		if s.pendingBytes+len(it.Result) > maxPendingBytes {
			it.respond(model.Resend, "too many steps are waiting")
			continue
		}
		s.pendingBytes += len(it.Result)
		s.pending = append(s.pending, it)
	}
	if len(s.pending) > 0 && !s.isWriting {
		s.isWriting = true
		s.wg.Go(s.writeLoop)
	}
}

// writeLoop writes group after group, until nothing waits.
func (s *Steps) writeLoop() {
	pace.GrowStack()
	for items := s.nextGroup(); len(items) > 0; items = s.nextGroup() {
		s.write(items)
	}
}

// stepKey identifies a step.
type stepKey struct {
	job  uid.Job
	name string
}

// nextGroup removes the steps for the next transaction from pending. If there are none, it notes that writeLoop
// ends.
//
// A group ends at a barrier, and has each step at most once. A step that was sent twice stays pending, so that a
// later transaction finds it already stored.
func (s *Steps) nextGroup() []*item {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := make(map[stepKey]bool)
	var items, repeats []*item
	size, next := 0, 0
	for ; next < len(s.pending) && len(items) < maxGroupSteps; next++ {
		it := s.pending[next]
		if it.reached != nil {
			if len(items)+len(repeats) > 0 {
				break
			}
			close(it.reached)
			continue
		}
		if len(items) > 0 && size+len(it.Result) > maxGroupBytes {
			break
		}
		k := stepKey{it.Job, it.Name}
		if seen[k] {
			repeats = append(repeats, it)
			continue
		}
		seen[k] = true
		size += len(it.Result)
		items = append(items, it)
	}
	s.pending = append(repeats, s.pending[next:]...)
	s.pendingBytes -= size
	if len(items) == 0 {
		s.isWriting, s.pending = false, nil
	}
	return items
}

// write writes a group and responds to its steps. A step that the database refuses fails alone.
func (s *Steps) write(items []*item) {
	// writeTx only returns refusals, so Bisect has no error to return.
	_ = group.Bisect(items, s.writeTx, isRefusal, func(faulty *item, err error) error {
		faulty.respond(model.Invalid, err.Error())
		return nil
	})
}

// writeTx writes steps in one transaction. If the database refuses it, writeTx returns the error. In all other cases
// it responds to the steps.
func (s *Steps) writeTx(items []*item) error {
	reign, leading := s.cfg.Reign()
	if !leading {
		s.askToResend(items, "this node is not the leader")
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.StoreTimeout)
	defer cancel()
	stored := make(map[stepKey]bool, len(items))
	p := storeParams(items)
	err := s.cfg.Pipeline(ctx, reign, func(b *pgx.Batch) {
		db.StoreStepsQuery.Queue(b, p.Ids, p.Nodes, p.Turns, p.Names, p.Rans, p.Results).ForEach(func(r db.StoreStepsView) {
			stored[stepKey{uid.Job{Workflow: r.WorkflowID(), Node: r.Node()}, r.Name()}] = true
		})
		if r := renewParams(items); len(r.Ids) > 0 {
			b.Queue(db.RenewAttemptsSQL, r.Ids, r.Nodes, r.Turns, r.Mosts)
		}
	})
	switch {
	case err == nil:
		s.respondAfterCommit(ctx, items, stored)
	case isRefusal(err):
		return err
	default:
		if s.logThrottle.News("not stored") {
			s.cfg.Logger.Warn("steps not stored, workers will resend them", "steps", len(items), "error", err)
		}
		s.askToResend(items, "the database has not confirmed that the step was stored")
	}
	return nil
}

// isRefusal reports whether the database would answer the same steps with the same error again.
func isRefusal(err error) bool {
	return pg.Code(err) != "" && !pg.Transient(err) && !errors.Is(err, takeover.ErrFenced) && !errors.Is(err, model.ErrDoubt)
}

func (s *Steps) askToResend(items []*item, why string) {
	for _, it := range items {
		it.respond(model.Resend, why)
	}
}

// respondAfterCommit responds to the steps of a committed group. It checks each lease again: an attempt that has
// lost its lease must not continue with the result, because the next attempt may have begun without it.
func (s *Steps) respondAfterCommit(ctx context.Context, items []*item, stored map[stepKey]bool) {
	var unstored []*item
	for _, it := range items {
		if _, err := s.admit(it.session, raftsched.HeldLease{Job: it.Job, ID: it.Lease}); err != nil {
			r := refusal(err)
			it.respond(r.Verdict, r.Reason)
			continue
		}
		if !stored[stepKey{it.Job, it.Name}] {
			unstored = append(unstored, it)
			continue
		}
		if it.renewedMaxAttempts > 0 && s.cfg.RaiseMaxAttempts != nil {
			s.cfg.RaiseMaxAttempts(it.lease, it.renewedMaxAttempts)
		}
		s.usage.addStep(it.Job, it.Lease, len(it.Result))
		it.respond(model.Written, "")
	}
	if len(unstored) > 0 {
		s.respondToUnstored(ctx, unstored)
	}
}

// respondToUnstored finds out why a committed transaction has skipped these steps, and responds to them. If a step
// was stored before, the response has that earlier result.
func (s *Steps) respondToUnstored(ctx context.Context, items []*item) {
	rows, err := s.handlerQueries.FindSteps(ctx, findParams(items))
	if err != nil || len(rows) != len(items) {
		s.askToResend(items, "the database has not confirmed that the step was stored")
		return
	}
	for _, r := range rows {
		switch it := items[r.Ord]; {
		case !r.Running:
			it.respond(model.Stale, "the job has finished, or another attempt is running it")
		case r.Result != nil && !slices.Equal(r.Result, it.Result):
			it.responseCh <- response{it.index, model.StoredStep{Reported: model.Reported{Verdict: model.Written}, Earlier: r.Result}}
		default:
			it.respond(model.Resend, "the job is being changed")
		}
	}
}

// storeParams returns the arguments of StoreSteps.
func storeParams(items []*item) db.StoreStepsParams {
	var p db.StoreStepsParams
	for _, it := range items {
		p.Ids = append(p.Ids, it.Job.Workflow)
		p.Nodes = append(p.Nodes, it.Job.Node)
		p.Turns = append(p.Turns, it.lease.Turn)
		p.Names = append(p.Names, it.Name)
		p.Rans = append(p.Rans, it.Ran.Microseconds())
		result := it.Result
		if result == nil {
			result = []byte{} // not NULL
		}
		p.Results = append(p.Results, result)
	}
	return p
}

// renewParams returns the arguments of RenewAttempts, for the jobs whose limit of attempts a step raises.
func renewParams(items []*item) db.RenewAttemptsParams {
	var p db.RenewAttemptsParams
	for _, it := range items {
		if it.renewedMaxAttempts > 0 {
			p.Ids, p.Nodes = append(p.Ids, it.Job.Workflow), append(p.Nodes, it.Job.Node)
			p.Turns, p.Mosts = append(p.Turns, it.lease.Turn), append(p.Mosts, it.renewedMaxAttempts)
		}
	}
	return p
}

// findParams returns the arguments of FindSteps.
func findParams(items []*item) db.FindStepsParams {
	var p db.FindStepsParams
	for i, it := range items {
		p.Ords = append(p.Ords, int32(i))
		p.Ids = append(p.Ids, it.Job.Workflow)
		p.Nodes = append(p.Nodes, it.Job.Node)
		p.Turns = append(p.Turns, it.lease.Turn)
		p.Names = append(p.Names, it.Name)
	}
	return p
}
