package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A generated run is played one move at a time, such as the completion of one job, and comes to rest after each move.
// The test therefore knows which move has released each job, however slow the machine is.
func TestTimesOfGeneratedRuns(t *testing.T) {
	t.Parallel()
	s := newFiguresScene(t)
	desk := &puppetDesk{waiting: map[string]chan puppetOrder{}}
	worker := heddle.NewWorker(s.client, heddle.WorkerConfig{Slots: 64})
	puppet.Do(worker, desk.work)
	works(t, worker)
	for seed := range uint64(rounds.Of(30, 400)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := &timedGame{t: t, scene: s, desk: desk, rng: rand.New(rand.NewPCG(seed, 4)), seed: seed, jobs: map[int32]*observedJob{}, isRepair: map[int]bool{}}
			defer func() {
				if t.Failed() {
					t.Log("\n" + strings.Join(g.log, "\n"))
				}
			}()
			g.play()
			g.checkCriticalPath()
			g.checkJobTimes()
		})
	}
}

var (
	puppet       = heddle.NewKind[string, heddle.None]("puppet", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	puppetSignal = heddle.NewSignal[int]("go")
)

// puppetOrder tells a running job what to do. If isLast is set, the job then returns the error.
type puppetOrder struct {
	do     func(context.Context) error
	isLast bool
}

// puppetDesk has the running jobs that are waiting for an order, by name.
type puppetDesk struct {
	mu      sync.Mutex
	waiting map[string]chan puppetOrder
}

func (d *puppetDesk) work(ctx context.Context, name string) error {
	for {
		orders := make(chan puppetOrder, 1)
		d.mu.Lock()
		d.waiting[name] = orders
		d.mu.Unlock()
		select {
		case order := <-orders:
			if err := order.do(ctx); err != nil || order.isLast {
				return err
			}
		case <-ctx.Done():
			d.take(name)
			return context.Cause(ctx)
		}
	}
}

func (d *puppetDesk) take(name string) chan puppetOrder {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer delete(d.waiting, name)
	return d.waiting[name]
}

func (d *puppetDesk) has(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waiting[name] != nil
}

// observedJob is a job with the numbers of the moves in which something happened to it.
type observedJob struct {
	*heddlev1.Job
	addedIn    int
	readyIn    []int // once for each execution
	releasesIn []int // when it finished, or added jobs
	isActive   bool
	// A retried job waits for its own failure branch. That time counts as its own, like its failed attempt.
	awaitsOwnBranch bool
}

type timedGame struct {
	t     *testing.T
	scene figuresScene
	desk  *puppetDesk
	rng   *rand.Rand
	seed  uint64
	run   *heddle.Run
	names []string
	log   []string

	jobs     map[int32]*observedJob
	restedAt []time.Time // by move; move 0 is the submission
	isRepair map[int]bool
}

func (g *timedGame) newName(prefix string) string {
	g.names = append(g.names, fmt.Sprintf("%s%d-%d", prefix, g.seed, len(g.names)))
	return g.names[len(g.names)-1]
}

// dependable is a job or batch of a graph under construction.
type dependable interface {
	On(heddle.Outcome) heddle.Condition
}

// fill adds random nodes to a group. They may depend on each other and on the earlier nodes, to which it appends them.
func (g *timedGame) fill(group *heddle.Group, size, depth int, earlier map[string]dependable) {
	for range size {
		var node *heddle.Node
		var batch *heddle.Batch
		var name string
		parents := slices.Sorted(maps.Keys(earlier))
		switch sort := g.rng.IntN(10); {
		case sort < 2 && depth < 2:
			name = g.newName("batch")
			batch = group.Batch(name)
			g.log = append(g.log, name+" begins")
			g.fill(&batch.Group, 1+g.rng.IntN(3), depth+1, earlier)
		case sort == 2:
			name = g.newName("sleep")
			node = group.Sleep(5*time.Millisecond, heddle.JobOptions{Name: name})
		case sort == 3:
			name = g.newName("signal")
			node = group.Add(puppetSignal.Wait(0, heddle.JobOptions{Name: name}))
		default:
			name = g.newName("job")
			node = group.Add(puppet.Job(name, heddle.JobOptions{Name: name}))
		}
		var conditions []heddle.Parent
		line := name
		for _, i := range g.rng.Perm(len(parents))[:min(len(parents), g.rng.IntN(3))] {
			on := []heddle.Outcome{heddle.Succeeded, heddle.Succeeded, heddle.Failed, heddle.Finished, heddle.Finished}[g.rng.IntN(5)]
			conditions = append(conditions, earlier[parents[i]].On(on))
			line += fmt.Sprintf(" after %s (%v)", parents[i], on)
		}
		switch {
		case batch != nil:
			earlier[name] = batch.After(conditions...)
		case len(conditions) > 1 && g.rng.IntN(4) == 0:
			earlier[name] = node.AfterAny(conditions...)
			line += ", whichever is first"
		default:
			earlier[name] = node.After(conditions...)
		}
		g.log = append(g.log, line)
	}
}

func (g *timedGame) play() {
	wf := heddle.NewWorkflow("generated")
	g.fill(&wf.Group, 4+g.rng.IntN(6), 0, map[string]dependable{})
	var err error
	g.run, err = g.scene.client.Submit(g.t.Context(), wf)
	if err != nil {
		g.t.Fatal(err)
	}
	g.rest()
	for repairsLeft := g.rng.IntN(3); ; {
		active := g.jobsWith(func(j *observedJob) bool { return j.isActive })
		if repairsLeft > 0 && (len(active) == 0 || g.rng.IntN(12) == 0) {
			repairsLeft--
			g.repair()
		} else if len(active) > 0 {
			g.advance(active[g.rng.IntN(len(active))])
		} else {
			return
		}
	}
}

func (g *timedGame) jobsWith(holds func(*observedJob) bool) (jobs []*observedJob) {
	for _, node := range slices.Sorted(maps.Keys(g.jobs)) {
		if job := g.jobs[node]; !job.GetReplaced() && holds(job) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func (g *timedGame) note(format string, args ...any) {
	g.log = append(g.log, fmt.Sprintf("move %d: ", len(g.restedAt))+fmt.Sprintf(format, args...))
}

func pathOfJob(job *observedJob) string {
	return strings.TrimPrefix(job.GetBatchPath()+"/"+job.GetName(), "/")
}

// advance makes one move with a running job or a wait for a signal.
func (g *timedGame) advance(job *observedJob) {
	if job.GetKind() == model.KindSignal {
		g.note("%s is sent", job.GetName())
		if err := puppetSignal.Send(g.t.Context(), g.run, pathOfJob(job), 1); err != nil {
			g.t.Fatal(err)
		}
		g.rest()
		return
	}
	order := puppetOrder{do: func(context.Context) error { return nil }, isLast: true}
	add := func(group *heddle.Group) { g.fill(group, 1+g.rng.IntN(2), 1, map[string]dependable{}) }
	switch move := g.rng.IntN(12); {
	case move < 3:
		g.note("%s fails", job.GetName())
		order.do = func(context.Context) error { return errors.New("broken") }
	case move == 3:
		g.note("%s skips itself", job.GetName())
		order.do = func(context.Context) error { return heddle.Skip("nothing to do") }
	case move == 4 && len(g.names) < 25:
		g.note("%s succeeds and adds", job.GetName())
		order.do = func(ctx context.Context) error { add(heddle.Then(ctx)); return nil }
	case move == 5 && len(g.names) < 25:
		g.note("%s adds", job.GetName())
		order = puppetOrder{do: func(ctx context.Context) error { return heddle.AddNow(ctx, g.newName("key"), add) }}
		job.releasesIn = append(job.releasesIn, len(g.restedAt))
	default:
		g.note("%s succeeds", job.GetName())
	}
	done, do := make(chan struct{}), order.do
	order.do = func(ctx context.Context) error {
		defer close(done)
		return do(ctx)
	}
	g.desk.take(job.GetName()) <- order
	await.Receive(g.t, "the job obeys", done)
	g.rest()
}

// repair retries or dismisses a failed job. If there is none, it reruns a successful one.
func (g *timedGame) repair() {
	ctx := g.t.Context()
	var err error
	failed := g.jobsWith(func(j *observedJob) bool { return j.GetState() == heddlev1.State_STATE_FAILED })
	succeeded := g.jobsWith(func(j *observedJob) bool {
		return j.GetState() == heddlev1.State_STATE_SUCCEEDED && j.GetKind() == "puppet"
	})
	switch move := g.rng.IntN(4); {
	case len(failed) > 0 && move > 0:
		job := failed[g.rng.IntN(len(failed))]
		job.awaitsOwnBranch = len(g.jobsWith(func(j *observedJob) bool { return j.isActive })) > 0
		path := pathOfJob(job)
		g.note("%s is retried", path)
		_, err = g.run.Retry(ctx, heddle.RetryOptions{Path: path, Despite: []string{"puppet"}})
	case len(failed) > 0:
		path := pathOfJob(failed[g.rng.IntN(len(failed))])
		g.note("%s is dismissed", path)
		err = g.run.Dismiss(ctx, path, nil, "", heddle.DismissOptions{Despite: []string{"puppet"}})
	case len(succeeded) > 0:
		path := pathOfJob(succeeded[g.rng.IntN(len(succeeded))])
		g.note("%s is rerun", path)
		_, err = g.run.Rerun(ctx, path)
	default:
		return
	}
	if errors.Is(err, heddle.ErrRefused) {
		g.note("refused: %v", err)
		return
	}
	if err != nil {
		g.t.Fatal(err)
	}
	g.isRepair[len(g.restedAt)] = true
	g.rest()
}

// rest waits until nothing happens without another move, and records what the move has changed.
func (g *timedGame) rest() {
	var jobs []*heddlev1.Job
	await.NoError(g.t, "the run comes to rest", func() error {
		for range 2 { // a sleep may finish during the first read
			jobs = responseTo(g.t, g.scene.api.Jobs.List, &heddlev1.JobServiceListRequest{WorkflowId: new(g.run.ID()), PageSize: 500}).GetJobs()
			for _, job := range jobs {
				waitsForMove := job.GetKind() == model.KindSignal || (g.desk.has(job.GetName()) && !job.GetCancelRequested())
				if job.GetFinishedAt() == nil && job.GetState() != heddlev1.State_STATE_BLOCKED && !waitsForMove {
					return fmt.Errorf("%s is %v", job.GetName(), job.GetState())
				}
			}
		}
		return nil
	})
	move := len(g.restedAt)
	g.restedAt = append(g.restedAt, time.Now())
	for _, job := range jobs {
		seen := g.jobs[job.GetNode()]
		if seen == nil {
			seen = &observedJob{addedIn: move}
			g.jobs[job.GetNode()] = seen
		}
		isActive := job.GetFinishedAt() == nil && job.GetState() != heddlev1.State_STATE_BLOCKED
		hasJustFinished := job.GetFinishedAt() != nil && !job.GetFinishedAt().AsTime().Equal(seen.GetFinishedAt().AsTime())
		if !seen.isActive && (isActive || hasJustFinished) {
			seen.readyIn = append(seen.readyIn, move)
		}
		if hasJustFinished {
			seen.releasesIn = append(seen.releasesIn, move)
		}
		seen.Job, seen.isActive = job, isActive
	}
}

// checkCriticalPath checks that the jobs on the path have released one another, from the submission to the last move.
func (g *timedGame) checkCriticalPath() {
	run := g.scene.workflow(g.run.ID())
	if run.GetFinishedAt() == nil {
		g.t.Fatalf("the run has not finished: %v", run)
	}
	var total, shares time.Duration
	previous := &observedJob{Job: &heddlev1.Job{Name: "the submission"}, releasesIn: []int{0}}
	for _, step := range responseTo(g.t, g.scene.api.CriticalPath, &heddlev1.CriticalPathRequest{WorkflowId: g.run.ID(), HideReplaced: true}).GetSteps() {
		ran, waited := step.GetRan().AsDuration(), step.GetWaited().AsDuration()
		total, shares = total+ran+waited, shares+step.GetShare().AsDuration()
		g.log = append(g.log, fmt.Sprintf("path: %s ran %v, waited %v", step.GetName(), ran, waited))
		if ran < 0 || waited < 0 {
			g.t.Errorf("the step %v has a negative time", step)
		}
		if step.GetIsBatch() {
			continue
		}
		job := g.jobs[step.GetNode()]
		if job.GetState() == heddlev1.State_STATE_SKIPPED && job.GetStartedAt() == nil {
			g.t.Errorf("%s is on the path, but did not run", job.GetName())
		}
		isExplained := func(move int) bool { return slices.Contains(previous.releasesIn, move) || g.isRepair[move] }
		if !slices.ContainsFunc(job.readyIn, isExplained) && !job.awaitsOwnBranch {
			g.t.Errorf("%s became ready in the moves %v, but follows %s, with the moves %v", job.GetName(), job.readyIn, previous.GetName(), previous.releasesIn)
		}
		previous = job
	}
	if last := len(g.restedAt) - 1; !slices.Contains(previous.releasesIn, last) && !g.isRepair[last] {
		g.t.Errorf("the path ends with %s, but the run with move %d", previous.GetName(), last)
	}
	if want := run.GetCurrent().GetDuration().AsDuration(); total != want || shares != want {
		g.t.Errorf("the steps took %v, and their shares are %v, but the run took %v", total, shares, want)
	}
}

// checkJobTimes checks that jobs were created, and waits started, during the right moves.
func (g *timedGame) checkJobTimes() {
	wantDuring := func(what string, at time.Time, move int) {
		// The engine computes completion times from a worker's durations, so they may be early by the time that a report takes.
		if at.After(g.restedAt[move]) || (move > 1 && at.Before(g.restedAt[move-2])) {
			g.t.Errorf("%s at %v, but move %d ended at %v", what, at, move, g.restedAt[move])
		}
	}
	for _, seen := range g.jobsWith(func(*observedJob) bool { return true }) {
		wantDuring(seen.GetName()+" was created", seen.GetCreatedAt().AsTime(), seen.addedIn)
		if seen.GetKind() == "puppet" || seen.GetState() != heddlev1.State_STATE_SUCCEEDED {
			continue
		}
		if started := g.scene.api.JobOf(g.run.ID(), seen.GetNode()).GetStartedAt(); started != nil {
			wantDuring(seen.GetName()+" started", started.AsTime(), slices.Max(seen.readyIn))
		} else if len(g.isRepair) == 0 {
			g.t.Errorf("%s has no start, although no repair has overwritten a time", seen.GetName())
		}
	}
}
