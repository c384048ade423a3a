package sdk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

var movable = heddle.NewKind[string, heddle.None]("movable")

// starts records which worker has started which job, and with which priority.
type starts struct {
	mu    sync.Mutex
	order []string
	where map[string]string
}

func (s *starts) add(job, queue string, priority int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.where == nil {
		s.where = map[string]string{}
	}
	s.order = append(s.order, job)
	s.where[job] = strings.TrimSpace(fmt.Sprintf("%s %s:%d", s.where[job], queue, priority))
}

func (s *starts) read() (order []string, where map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.order), maps.Clone(s.where)
}

// workMovables starts a worker for one queue, and waits until the engine knows it. handle may be nil.
func (p *place) workMovables(s *starts, queue string, slots int, handle func(ctx context.Context, job string) error, more ...func(*heddle.Worker)) {
	p.t.Helper()
	probe := heddle.NewKind[heddle.None, heddle.None]("probe")
	p.work(heddle.WorkerConfig{Queues: []string{queue}, Slots: slots}, func(w *heddle.Worker) {
		probe.Do(w, func(context.Context, heddle.None) error { return nil })
		movable.Do(w, func(ctx context.Context, job string) error {
			s.add(job, queue, heddle.JobInfo(ctx).Priority)
			if handle == nil {
				return nil
			}
			return handle(ctx, job)
		})
		for _, register := range more {
			register(w)
		}
	})
	p.ends(p.submit(probe.Job(heddle.None{}, heddle.JobOptions{Queue: queue})), heddle.Succeeded)
}

func (p *place) moves(f heddle.JobFilter, to heddle.Move, changed, passedOver int64) {
	p.t.Helper()
	if s := p.operated(p.c.MoveJobs(p.ctx, f, to)); s.Changed != changed || s.PassedOver != passedOver || s.Failed != 0 {
		p.t.Fatalf("the move to %+v: %+v, want %d changed and %d passed over", to, s, changed, passedOver)
	}
}

func TestMoveOfEveryKindOfUnfinishedJob(t *testing.T) {
	p := open(t)
	var seen starts
	proceed := make(chan struct{})
	handle := func(ctx context.Context, job string) error {
		switch attempt := heddle.JobInfo(ctx).Attempt; {
		case job == "running" || job == "admitted":
			select {
			case <-proceed:
			case <-ctx.Done():
			}
		case job == "backoff" && attempt == 1:
			return heddle.RetryAfter(errors.New("down"), time.Hour)
		case job == "backoff" && attempt == 2:
			return heddle.RetryAfter(errors.New("still down"), time.Millisecond)
		case job == "repaired" && attempt == 1:
			return heddle.NoRetry(errors.New("bad"))
		}
		return nil
	}
	wake := heddle.NewSignal[heddle.None]("wake")
	parked := heddle.NewFlowKind[int, heddle.None]("parked").Resident()
	flowOn := func(queue string) func(*heddle.Worker) {
		return func(w *heddle.Worker) {
			parked.Do(w, func(f *heddle.Flow, _ int) error {
				wake.Receive(f)
				return errorOf(movable.Run(f, "child of a flow on "+queue))
			})
		}
	}
	p.workMovables(&seen, "default", 4, handle, flowOn("default"))
	p.workMovables(&seen, "new", 4, handle, flowOn("new"))
	p.workMovables(&seen, "paused", 1, nil)
	p.ok(p.c.PauseQueue(p.ctx, "paused"))
	p.workMovables(&seen, "limited", 1, nil)
	p.ok(p.c.CloseResource(p.ctx, "queue/limited", time.Hour))

	job := func(name string, opts ...heddle.JobOptions) heddle.Job {
		return movable.Job(name, append(opts, heddle.JobOptions{Name: name})...)
	}
	wf := heddle.NewWorkflow("all")
	running := wf.Add(job("running"))
	wf.Add(job("blocked")).After(running)
	wf.Add(job("repaired")).After(running)
	wf.Add(job("backoff"))
	wf.Add(job("scheduled", heddle.JobOptions{Delay: time.Hour}))
	wf.Add(job("in a paused queue", heddle.JobOptions{Queue: "paused"}))
	wf.Add(job("in a closed queue", heddle.JobOptions{Queue: "limited"}))
	wf.Add(job("without a worker", heddle.JobOptions{Queue: "unserved"}))
	narrow := wf.Batch("narrow", heddle.BatchOptions{Concurrency: 1})
	narrow.Add(job("admitted"))
	narrow.Add(job("queued"))
	wf.Add(wake.Wait(time.Hour, heddle.JobOptions{Name: "wait"}))
	run, flow := p.submit(wf), p.submit(parked.Job(0))
	all := heddle.JobFilter{WorkflowID: run.ID()}
	inState := func(run *heddle.Run, kind string, state heddle.State) int {
		return len(p.jobs(heddle.JobFilter{WorkflowID: run.ID(), Kind: kind, States: []heddle.State{state}}))
	}
	p.until("the jobs to reach their states", func() bool {
		order, _ := seen.read()
		return len(order) == 3 && inState(run, "movable", heddle.StateRetryable) == 1 && inState(flow, "flow:parked", heddle.StateBlocked) == 1
	})
	p.ok(run.Pause(p.ctx))

	before := p.jobs(all)
	to := heddle.Move{Queue: "new", Priority: 1}
	p.moves(all, to, 8, 3)
	p.moves(all, to, 0, 11)
	p.moves(heddle.JobFilter{Kind: "flow:parked"}, to, 1, 0)
	for i, now := range p.jobs(all) {
		if was := before[i]; now.State != was.State || !now.RunAt.Equal(was.RunAt) || now.Attempt != was.Attempt {
			t.Errorf("the move has changed\n%+v to\n%+v", was, now)
		}
	}

	p.ok(run.Resume(p.ctx))
	close(proceed)
	p.ok(wake.Post(p.ctx, flow, heddle.None{}))
	p.ok(wake.Send(p.ctx, run, "wait", heddle.None{}))
	p.operated(p.c.RunJobsNow(p.ctx, all))
	p.ends(run, heddle.Failed)
	must(run.Retry(p.ctx, heddle.RetryOptions{}))
	p.ends(run, heddle.Succeeded)
	p.ends(flow, heddle.Succeeded)
	want := map[string]string{
		"running": "default:2", "admitted": "default:2", "backoff": "default:2 new:1 new:1", "repaired": "new:1 new:1",
		"blocked": "new:1", "scheduled": "new:1", "queued": "new:1",
		"in a paused queue": "new:1", "in a closed queue": "new:1", "without a worker": "new:1",
		"child of a flow on new": "default:1",
	}
	if _, got := seen.read(); !maps.Equal(got, want) {
		t.Errorf("the jobs ran on\n%v, want\n%v", got, want)
	}
}

func TestMovedJobsStartInTheNewOrder(t *testing.T) {
	p := open(t)
	const jobs = 600 // more than one page of an operation
	var seen starts
	started, released, proceed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	p.workMovables(&seen, "default", 1, func(ctx context.Context, job string) error {
		if job == "first" {
			close(started)
			select {
			case <-proceed:
			case <-ctx.Done():
			}
		}
		return nil
	})
	p.submit(movable.Job("first"))
	await.Receive(t, "the only slot is taken", started)
	lone := p.submit(movable.Job("lone", heddle.JobOptions{Priority: 1}))
	wf := heddle.NewWorkflow("campaign")
	early, urgent := wf.Batch("early"), wf.Batch("urgent")
	early.Add(movable.Job("early"))
	urgent.Add(movable.Job("released", heddle.JobOptions{Queue: "other"}))
	want := []string{"first", "released"}
	for i := range jobs {
		urgent.Add(movable.Job(fmt.Sprint(i)))
		want = append(want, fmt.Sprint(i))
	}
	run := p.submit(wf)
	const urgentNode = 3
	p.moves(heddle.JobFilter{ID: lone.ID()}, heddle.Move{Priority: 4}, 1, 0)
	p.moves(heddle.JobFilter{WorkflowID: run.ID(), Batch: urgentNode}, heddle.Move{Priority: 1}, jobs+1, 0)
	// The leader holds the run until just after the move's last commit. A slot that is free by then goes to other work.
	p.workMovables(&seen, "other", 1, func(context.Context, string) error {
		close(released)
		return nil
	})
	await.Receive(t, "the run is no longer held", released)
	close(proceed)
	p.ends(run, heddle.Succeeded)
	p.ends(lone, heddle.Succeeded)
	got, where := seen.read()
	if !slices.Equal(got, append(want, "early", "lone")) {
		t.Errorf("the jobs ran in the order %v", got)
	}
	if where["lone"] != "default:4" {
		t.Errorf("the lone job ran on %s, want default:4", where["lone"])
	}
}

// Each job fails once, so moves also meet leases whose attempts have just been stored.
func TestMovesBesideBusyWorkersRepeatNoAttempt(t *testing.T) {
	p := open(t)
	jobs := rounds.Of(400, 5000)
	var seen starts
	queues := []string{"default", "other"}
	for _, queue := range queues {
		p.workMovables(&seen, queue, 3, func(ctx context.Context, _ string) error {
			if heddle.JobInfo(ctx).Attempt == 1 {
				return heddle.RetryAfter(errors.New("down"), time.Millisecond)
			}
			return nil
		})
	}
	wf := heddle.NewWorkflow("busy")
	works := []heddle.Work{wf}
	for i := range jobs {
		if job := movable.Job(fmt.Sprint(i)); i%4 == 0 {
			works = append(works, job)
		} else {
			wf.Add(job)
		}
	}
	runs := must(p.c.SubmitAll(p.ctx, works...))
	moves := 0
	p.until("a move to find no job", func() bool {
		moves++
		return p.operated(p.c.MoveJobs(p.ctx, heddle.JobFilter{Kind: "movable"}, heddle.Move{Queue: queues[moves%2], Priority: 1 + moves%3})).Total == 0
	})
	for _, run := range runs {
		p.ends(run, heddle.Succeeded)
	}
	_, where := seen.read()
	for _, job := range p.jobs(heddle.JobFilter{Kind: "movable"}) {
		got := strings.Fields(where[strings.Trim(string(job.Args), `"`)])
		if stored := fmt.Sprint(job.Queue, ":", job.Priority); len(got) != 2 || got[1] != stored {
			t.Errorf("job %s ran on %v, want two attempts, the last on %s", job.ID, got, stored)
		}
	}
	t.Logf("%d moves", moves)
}

func TestAdditionsInheritTheMovedPriority(t *testing.T) {
	p := open(t)
	isOpen := heddle.BatchOptions{Open: true}
	wf := heddle.NewWorkflow("growing")
	wf.Batch("outer", isOpen).Batch("inner", isOpen)
	wf.Batch("beside", isOpen)
	run := p.submit(wf)
	adds := func(tag, want string) {
		t.Helper()
		var got []int
		for _, batch := range []string{"", "outer", "outer/inner", "beside"} {
			p.ok(run.Append(p.ctx, batch, func(g *heddle.Group) { g.Add(movable.Job("", heddle.JobOptions{Tags: []string{tag}})) }))
		}
		for _, job := range slices.Backward(p.jobs(heddle.JobFilter{Tag: tag, Queue: "default"})) {
			got = append(got, job.Priority)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("after a move of %s, the added jobs have the priorities %v, want %s", tag, got, want)
		}
	}
	move := func(id string, filter *heddlev1.JobFilter, priority int32) {
		t.Helper()
		filter.WorkflowId = new(run.ID())
		viewed(p, p.operationAPI().Start, &heddlev1.OperationServiceStartRequest{
			Id: id, Action: heddlev1.Action_ACTION_MOVE, Selection: &heddlev1.Selection{Filter: filter},
			Move: &heddlev1.Move{Queue: "other", Priority: priority, WithoutWorker: true},
		})
		must(p.c.Operation(id).Wait(p.ctx))
	}
	first := enginetest.NewID()
	move(first, &heddlev1.JobFilter{}, 3)
	adds("run", "[3 3 3 3]")
	move(enginetest.NewID(), &heddlev1.JobFilter{Within: new(int32(1))}, 1)
	adds("batch", "[3 1 1 3]")
	move(enginetest.NewID(), &heddlev1.JobFilter{Batch: new(int32(1))}, 4)
	adds("members", "[3 4 1 3]")
	move(enginetest.NewID(), &heddlev1.JobFilter{Kind: new("movable")}, 2)
	move(enginetest.NewID(), &heddlev1.JobFilter{States: []heddlev1.State{heddlev1.State_STATE_AVAILABLE}}, 2)
	move(first, &heddlev1.JobFilter{}, 3)
	adds("searches", "[3 4 1 3]")
}

func TestMoveRefusals(t *testing.T) {
	p := open(t)
	p.workMovables(&starts{}, "served", 1, nil)
	submission := enginetest.Lone("unknown", "1", nil)
	submission.Id, submission.GetJob().Queue = enginetest.NewID(), "default"
	filter := heddle.JobFilter{ID: p.rawAPI().Put(submission)[0]}
	for _, c := range []struct {
		to   heddle.Move
		want error
	}{
		{heddle.Move{}, heddle.ErrInvalid},
		{heddle.Move{Priority: 5}, heddle.ErrInvalid},
		{heddle.Move{Queue: strings.Repeat("q", 1000), WithoutWorker: true}, heddle.ErrInvalid},
		{heddle.Move{Queue: "misspelled"}, heddle.ErrRefused},
		{heddle.Move{Queue: "served"}, heddle.ErrRefused}, // its worker lacks the kind
	} {
		p.refuses(c.want, errorOf(p.c.MoveJobs(p.ctx, filter, c.to)))
	}
	p.moves(filter, heddle.Move{Queue: "later", WithoutWorker: true}, 1, 0)
	p.rawAPI().Put(submission) // its repeat is still recognized (I8)
}
