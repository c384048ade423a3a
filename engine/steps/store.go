package steps

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// One transaction takes so many steps, with about so many bytes.
	groupSteps = 500
	groupBytes = 8 << 20
	// pendingBytes bound what waits; what comes beyond is to come again.
	pendingBytes = 128 << 20
)

// item is one step on its way.
type item struct {
	model.Step
	session uint64
	lease   fsm.Lease
	renewal int16           // see total
	place   int             // in its call
	to      chan<- answered // has room for all answers to the call
	// reached, of an item without a step, is closed when all before it are written.
	reached chan struct{}
}

// answered is the answer to one step of a call.
type answered struct {
	place int
	model.StoredStep
}

func (it *item) end(v model.Verdict, why string) {
	it.to <- answered{it.place, model.StoredStep{Reported: model.Reported{Verdict: v, Reason: why}}}
}

// Store stores steps of running attempts. It answers in the order given, when the answers
// are durable.
func (s *Steps) Store(ctx context.Context, session uint64, steps []model.Step) []model.StoredStep {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Wait)
	defer cancel()
	answers := make([]model.StoredStep, len(steps))
	to := make(chan answered, len(steps))
	var items []*item
	for i, step := range steps {
		lease, renewal, err := s.may(ctx, session, &step)
		if err != nil {
			answers[i].Reported = refusal(err)
			continue
		}
		answers[i].Reported = model.Reported{Verdict: model.Resend, Reason: "not yet durable"}
		items = append(items, &item{Step: step, session: session, lease: lease, renewal: renewal, place: i, to: to})
	}
	s.push(items)
	for range items {
		select {
		case a := <-to:
			answers[a.place] = a.StoredStep
		case <-ctx.Done():
			return answers
		}
	}
	return answers
}

// may answers with the lease under which a step can be stored, or says why it cannot.
func (s *Steps) may(ctx context.Context, session uint64, step *model.Step) (lease fsm.Lease, renewal int16, err error) {
	lease, err = s.admit(session, raftsched.HeldLease{Job: step.Job, ID: step.Lease})
	if err != nil {
		return lease, 0, err
	}
	t, known := s.used.of(step.Job, step.Lease)
	if !known && s.cfg.IsNew != nil && s.cfg.IsNew(lease) {
		if err := s.cfg.May(ctx); err != nil {
			return lease, 0, err
		}
		t = total{lease: step.Lease}
		s.used.put(step.Job, t)
	} else if !known {
		t, err = s.total(ctx, step.Job, step.Lease)
		if err != nil {
			return lease, 0, err
		}
	}
	return lease, t.renewal, t.room(len(step.Result))
}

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

// Settle returns when the steps that have come so far are written, or ctx ends. Whoever
// gives the leases of a session back calls it before: the next attempts find them then.
func (s *Steps) Settle(ctx context.Context) {
	s.mu.Lock()
	if !s.writing {
		s.mu.Unlock()
		return
	}
	mark := &item{reached: make(chan struct{})}
	s.pending = append(s.pending, mark)
	s.mu.Unlock()
	select {
	case <-mark.reached:
	case <-ctx.Done():
	}
}

// push hands steps to the goroutine that writes, which it starts if there is none.
func (s *Steps) push(items []*item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range items {
		if s.bytes+len(it.Result) > pendingBytes {
			it.end(model.Resend, "too many steps are waiting")
			continue
		}
		s.bytes += len(it.Result)
		s.pending = append(s.pending, it)
	}
	if len(s.pending) > 0 && !s.writing {
		s.writing = true
		s.wg.Go(s.run)
	}
}

// run writes group after group, until nothing waits.
func (s *Steps) run() {
	pace.GrowStack()
	for group := s.gather(); len(group) > 0; group = s.gather() {
		s.write(group)
	}
}

// key names a step.
type key struct {
	job  uid.Job
	name string
}

// gather takes the next group: each step at most once, so that one that was sent twice
// meets itself in a later transaction.
func (s *Steps) gather() []*item {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := make(map[key]bool)
	var group, twice []*item
	size, next := 0, 0
	for ; next < len(s.pending) && len(group) < groupSteps; next++ {
		it := s.pending[next]
		if it.reached != nil {
			if len(group)+len(twice) > 0 {
				break
			}
			close(it.reached)
			continue
		}
		if len(group) > 0 && size+len(it.Result) > groupBytes {
			break
		}
		k := key{it.Job, it.Name}
		if seen[k] {
			twice = append(twice, it)
			continue
		}
		seen[k] = true
		size += len(it.Result)
		group = append(group, it)
	}
	s.pending = append(twice, s.pending[next:]...)
	s.bytes -= size
	if len(group) == 0 {
		s.writing, s.pending = false, nil
	}
	return group
}

// write writes a group in one transaction and answers.
func (s *Steps) write(group []*item) {
	reign, leading := s.cfg.Reign()
	if !leading {
		s.again(group, "this node is not the leader")
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.Wait)
	defer cancel()
	stored := make(map[key]bool, len(group))
	p := params(group)
	err := s.cfg.Pipeline(ctx, reign, func(b *pgx.Batch) {
		db.StoreStepsQuery.Queue(b, p.StepJobs, p.Names, p.Rans, p.Results, p.Jobs, p.Ids, p.Nodes, p.Turns).ForEach(func(r db.StoreStepsView) {
			stored[key{uid.Job{Workflow: r.WorkflowID(), Node: r.Node()}, r.Name()}] = true
		})
		if r := renewals(group); len(r.Ids) > 0 {
			b.Queue(db.RenewAttemptsSQL, r.Ids, r.Nodes, r.Turns, r.Mosts)
		}
	})
	switch {
	case err == nil:
		s.answer(ctx, group, stored)
	case pg.Code(err) == "" || pg.Transient(err) || errors.Is(err, takeover.ErrFenced) || errors.Is(err, model.ErrDoubt):
		if s.said.News("not stored") {
			s.cfg.Logger.Warn("steps not stored, workers send them again", "steps", len(group), "error", err)
		}
		s.again(group, "the database has not confirmed it")
	case len(group) > 1: // one of them is at fault: halves find it
		half := len(group) / 2
		s.write(group[:half])
		s.write(group[half:])
	default:
		group[0].end(model.Invalid, err.Error())
	}
}

func (s *Steps) again(group []*item, why string) {
	for _, it := range group {
		it.end(model.Resend, why)
	}
}

// answer tells what has become of a group. An attempt whose lease has gone meanwhile may
// not go on with the result: the next one may have begun without it.
func (s *Steps) answer(ctx context.Context, group []*item, stored map[key]bool) {
	var rest []*item
	for _, it := range group {
		if _, err := s.admit(it.session, raftsched.HeldLease{Job: it.Job, ID: it.Lease}); err != nil {
			r := refusal(err)
			it.end(r.Verdict, r.Reason)
			continue
		}
		if !stored[key{it.Job, it.Name}] {
			rest = append(rest, it)
			continue
		}
		if it.renewal > 0 && s.cfg.Renewed != nil {
			s.cfg.Renewed(it.lease, it.renewal)
		}
		s.used.add(it.Job, it.Lease, len(it.Result))
		it.end(model.Written, "")
	}
	if len(rest) > 0 {
		s.explain(ctx, rest)
	}
}

// explain answers for steps that were not stored.
func (s *Steps) explain(ctx context.Context, group []*item) {
	rows, err := s.read.FindSteps(ctx, names(group))
	if err != nil || len(rows) != len(group) {
		s.again(group, "the database has not confirmed it")
		return
	}
	for _, r := range rows {
		switch it := group[r.Ord]; {
		case !r.Running:
			it.end(model.Stale, "the job has ended, or another attempt runs it")
		case r.Result != nil && !slices.Equal(r.Result, it.Result):
			it.to <- answered{it.place, model.StoredStep{Reported: model.Reported{Verdict: model.Written}, Earlier: r.Result}}
		default:
			it.end(model.Resend, "the job is being changed")
		}
	}
}

// params are the arguments that store a group.
func params(group []*item) db.StoreStepsParams {
	var p db.StoreStepsParams
	jobs := make(map[uid.Job]int32, len(group))
	for _, it := range group {
		job, known := jobs[it.Job]
		if !known {
			job = int32(len(jobs))
			jobs[it.Job] = job
			p.Jobs = append(p.Jobs, job)
			p.Ids = append(p.Ids, it.Job.Workflow)
			p.Nodes = append(p.Nodes, it.Job.Node)
			p.Turns = append(p.Turns, it.lease.Turn)
		}
		p.StepJobs = append(p.StepJobs, job)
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

// renewals are the arguments that give the jobs of a group their attempts anew.
func renewals(group []*item) db.RenewAttemptsParams {
	var p db.RenewAttemptsParams
	for _, it := range group {
		if it.renewal > 0 {
			p.Ids, p.Nodes = append(p.Ids, it.Job.Workflow), append(p.Nodes, it.Job.Node)
			p.Turns, p.Mosts = append(p.Turns, it.lease.Turn), append(p.Mosts, it.renewal)
		}
	}
	return p
}

// names are the arguments that find the steps of a group.
func names(group []*item) db.FindStepsParams {
	var p db.FindStepsParams
	for i, it := range group {
		p.Ords = append(p.Ords, int32(i))
		p.Ids = append(p.Ids, it.Job.Workflow)
		p.Nodes = append(p.Nodes, it.Job.Node)
		p.Turns = append(p.Turns, it.lease.Turn)
		p.Names = append(p.Names, it.Name)
	}
	return p
}
