package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// Setup of a world.
type Setup struct {
	// Dir for everything; it must exist and be enterable for others.
	Dir string
	// Workers with Slots each.
	Workers, Slots int
	// Standby gives Postgres a synchronous standby.
	Standby bool
	// Discover has the engines find each other in the database.
	Discover bool
	// Clock lets faults set the clock of Postgres.
	Clock bool
	// Direct lets the processes reach each other without proxies. Links and disks cannot be hurt then.
	Direct bool
	// TTL of the sessions.
	TTL time.Duration
	// Start is how soon lone jobs must start while all is well (I10).
	Start time.Duration
	// Pause between two rounds of a submitter.
	Pause time.Duration
	// FlowPause is the pause between two flows of one customer. If 0, it is 100 ms.
	FlowPause time.Duration
	// Retention is how long the engines keep ended runs. If 0, the default applies.
	Retention time.Duration
	// Old is a folder with the programs "engine" and "worker" of an earlier release, with which the world begins.
	Old  string
	Seed uint64
}

// World is a whole Heddle with its load, and a journal of what is done to it.
type World struct {
	Setup
	Net      *rig.Network
	Postgres *rig.Postgres
	Cluster  *rig.Cluster
	// Boss writes down faults.
	Boss *oracle.Journal

	mu        sync.Mutex
	hired     int
	workers   []*rig.Process
	submitter *rig.Process
	submits   bool
	// expected are processes that were ended on purpose.
	expected map[*rig.Process]bool
	tail     *oracle.Tail
	pauses   oracle.Pauses
	starts   int
	// graphs counts the graphs that submitters have begun to submit.
	graphs int
	// oldWorkers are the workers of the earlier release. Hire keeps wantedOldWorkers of them alive.
	oldWorkers       []*rig.Process
	wantedOldWorkers int
	ended            []string
}

// Logs is the folder of the journals.
func (w *World) Logs() string { return filepath.Join(w.Dir, "journals") }

// Create starts everything and waits until jobs run.
func Create(ctx context.Context, s Setup) (w *World, err error) {
	w = &World{Setup: s, Net: rig.NewNetwork(), expected: make(map[*rig.Process]bool)}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close(ctx))
			w = nil
		}
	}()
	err = os.MkdirAll(w.Logs(), 0o755)
	if err != nil {
		return w, err
	}
	w.tail = oracle.NewTail(w.Logs())
	w.Boss, err = oracle.OpenJournal(filepath.Join(w.Logs(), "boss.jsonl"), "boss")
	if err != nil {
		return w, err
	}
	w.Postgres, err = rig.StartPostgres(ctx, s.Dir, w.Net, s.Standby)
	if err != nil {
		return w, err
	}
	if s.Clock {
		err = pgtest.TurnableClock(w.Postgres.Direct())
		if err != nil {
			return w, err
		}
	}
	err = w.migrate(ctx)
	if err != nil {
		return w, err
	}
	err = oracle.WatchFence(ctx, w.Postgres.Direct(), "heddle")
	if err != nil {
		return w, err
	}
	w.Cluster = &rig.Cluster{Dir: s.Dir, Postgres: w.Postgres.DSN(), Net: w.Net, TTL: s.TTL, Discover: s.Discover, Retention: s.Retention, Direct: s.Direct}
	if s.Direct {
		w.Cluster.Postgres = w.Postgres.Direct()
	}
	err = w.Cluster.Found(3)
	if err != nil {
		return w, err
	}
	if s.Old != "" {
		w.wantedOldWorkers = s.Workers
		for _, n := range w.Cluster.Nodes {
			n.Program = filepath.Join(s.Old, "engine")
		}
	}
	start, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err = w.Cluster.StartAll(start)
	if err != nil {
		return w, err
	}
	for range s.Workers {
		_, err = w.Hire()
		if err != nil {
			return w, err
		}
	}
	err = w.Submit()
	if err != nil {
		return w, err
	}
	return w, w.AwaitStarts(start, 10)
}

// migrate creates the tables of the release with which the world begins.
func (w *World) migrate(ctx context.Context) error {
	if w.Old == "" {
		return schema.Migrate(ctx, w.Postgres.Direct(), "heddle")
	}
	out, err := exec.CommandContext(ctx, filepath.Join(w.Old, "engine"), "migrate", "up", "--postgres", w.Postgres.Direct()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("migrate with the engine in %s: %w: %s", w.Old, err, out)
	}
	return nil
}

func (w *World) play(part, name string, config any) (*rig.Process, error) {
	p, err := rig.Play(part, name, filepath.Join(w.Dir, name+".log"), config, nil)
	if err != nil {
		return nil, err
	}
	w.Net.Know(p.Pid(), name)
	return p, nil
}

// playOld is play for a worker of the earlier release.
func (w *World) playOld(part, name string, config any) (*rig.Process, error) {
	p, err := rig.PlayIn(filepath.Join(w.Old, "worker"), part, name, filepath.Join(w.Dir, name+".log"), config, nil)
	if err != nil {
		return nil, err
	}
	w.Net.Know(p.Pid(), name)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.oldWorkers = append(w.oldWorkers, p)
	return p, nil
}

func (w *World) journal(name string) string { return filepath.Join(w.Logs(), name+".jsonl") }

// Hire starts another worker.
func (w *World) Hire() (*rig.Process, error) {
	w.mu.Lock()
	w.hired++
	name, play := fmt.Sprintf("worker%d", w.hired), w.play
	w.oldWorkers = slices.DeleteFunc(w.oldWorkers, func(p *rig.Process) bool { return !p.Alive() })
	if len(w.oldWorkers) < w.wantedOldWorkers {
		name, play = "old-"+name, w.playOld
	}
	w.mu.Unlock()
	w.Boss.Write(oracle.Event{What: oracle.Hired, Target: name, Jobs: w.Slots})
	p, err := play(rig.WorkerPart, name, rig.WorkerConfig{Name: name, URLs: w.Cluster.URLs(), Journal: w.journal(name), Slots: w.Slots, StopTimeout: time.Second})
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.workers = append(w.workers, p)
	return p, nil
}

// Submit starts a submitter, in place of the one before.
func (w *World) Submit() error {
	w.mu.Lock()
	w.hired++
	name := fmt.Sprintf("submitter%d", w.hired)
	seed := w.Seed<<16 + uint64(w.hired)
	w.mu.Unlock()
	p, err := w.play(submitterPart, name, submitterConfig{Name: name, URLs: w.Cluster.URLs(), Journal: w.journal(name), Seed: seed, Pause: w.Pause, Retention: w.Retention != 0})
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.submitter, w.submits = p, true
	return nil
}

// Fault writes down that something is done to a process.
func (w *World) Fault(how, target string) {
	w.Boss.Write(oracle.Event{What: oracle.Fault, How: how, Target: target})
}

// Healed writes down that it is over.
func (w *World) Healed(how, target string) {
	w.Boss.Write(oracle.Event{What: oracle.Healed, How: how, Target: target})
}

// expect notes that a process ends on purpose.
func (w *World) expect(p *rig.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expected[p] = true
}

// killNode kills a node, which revive starts again.
func (w *World) killNode(n *rig.Node) {
	w.Fault(oracle.FaultKill, n.ID)
	p := n.Process()
	w.expect(p)
	p.Kill()
}

func (w *World) revive(n *rig.Node) error {
	err := w.Cluster.Start(n)
	w.Healed(oracle.FaultKill, n.ID)
	return err
}

// killWorker kills a worker for good.
func (w *World) killWorker(p *rig.Process) {
	w.mu.Lock()
	w.expected[p] = true
	for i, q := range w.workers {
		if q == p {
			w.workers = append(w.workers[:i:i], w.workers[i+1:]...)
			break
		}
	}
	w.mu.Unlock()
	w.Fault(oracle.FaultKill, p.Name)
	p.Kill()
}

// worker draws one.
func (w *World) worker(r *rand.Rand) *rig.Process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.workers[r.IntN(len(w.workers))]
}

// Watch takes in what the journals say by now, and looks after the processes:
// engines that ended by themselves are started again, as a supervisor does, and
// named.
func (w *World) Watch() (ended []string, err error) {
	events, err := w.tail.Read()
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	for i := range events {
		w.pauses.See(&events[i])
		if events[i].What == oracle.Start {
			w.starts++
		}
		if events[i].What == oracle.Submitting {
			w.graphs++
		}
	}
	var again []*rig.Node
	for _, n := range w.Cluster.Nodes {
		if p := n.Process(); p != nil && !p.Alive() && !w.expected[p] {
			w.expected[p] = true
			again = append(again, n)
			ended = append(ended, fmt.Sprintf("%s ended by itself with code %d: %s", n.ID, p.Code(), p.LastWords()))
		}
	}
	workers, submitter, submits := w.workers, w.submitter, w.submits
	w.mu.Unlock()
	for _, p := range workers {
		if !p.Alive() {
			return ended, fmt.Errorf("%s ended by itself with code %d", p.Name, p.Code())
		}
	}
	if submits && submitter != nil && !submitter.Alive() {
		return ended, fmt.Errorf("%s ended by itself with code %d", submitter.Name, submitter.Code())
	}
	for _, n := range again {
		if err := w.Cluster.Start(n); err != nil {
			return ended, err
		}
	}
	return ended, nil
}

// Starts counts the handlers begun, as of the last Watch.
func (w *World) Starts() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.starts
}

// Longest pause between two starts since a moment of oracle.Now, as of the last
// Watch.
func (w *World) Longest(since int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pauses.Longest(since, time.Duration(oracle.Now()-since))
}

// AwaitStarts waits until so many more handlers have started.
func (w *World) AwaitStarts(ctx context.Context, more int) error {
	want := w.Starts() + more
	return await.PollEvery(ctx, 50*time.Millisecond, func() error {
		if err := w.supervise(); err != nil {
			return await.Abort(err)
		}
		if w.Starts() < want {
			return fmt.Errorf("%d more jobs have not started", more)
		}
		return nil
	})
}

// StopSubmitting ends the submitter in order.
func (w *World) StopSubmitting(within time.Duration) error {
	w.mu.Lock()
	p := w.submitter
	w.submits = false
	w.mu.Unlock()
	if p == nil || !p.Alive() {
		return nil
	}
	code, err := p.Terminate(within)
	if err == nil && code != 0 {
		err = fmt.Errorf("%s ended with code %d", p.Name, code)
	}
	return err
}

// Case is what the oracle is to judge once everything has settled.
func (w *World) Case() (oracle.Case, error) {
	logs, err := oracle.Logs(w.Logs())
	return oracle.Case{Logs: logs, DSN: w.Postgres.Direct(), Settled: true, TTL: w.TTL, Fence: true, Start: w.Start, Calm: calm}, err
}

// Dump ends all processes and has them write into their logs where all their
// goroutines are: for when nothing goes on.
func (w *World) Dump() {
	w.mu.Lock()
	all := append([]*rig.Process{w.submitter}, w.workers...)
	w.submits, w.workers = false, nil
	w.mu.Unlock()
	for _, n := range w.Cluster.Nodes {
		all = append(all, n.Process())
	}
	for _, p := range all {
		if p.Alive() {
			p.Dump()
		}
	}
}

// Close ends everything in order.
func (w *World) Close(ctx context.Context) error {
	var errs []error
	w.Net.Heal()
	errs = append(errs, w.StopSubmitting(20*time.Second))
	w.mu.Lock()
	workers := w.workers
	w.workers = nil
	w.mu.Unlock()
	for _, p := range workers {
		code, err := p.Terminate(20 * time.Second)
		if err != nil {
			p.Kill()
		} else if code != 0 {
			err = fmt.Errorf("%s ended with code %d", p.Name, code)
		}
		errs = append(errs, err)
	}
	if w.submitter != nil {
		w.submitter.Kill()
	}
	if w.Cluster != nil {
		errs = append(errs, w.Cluster.Close())
	}
	if w.Postgres != nil {
		errs = append(errs, w.Postgres.Close(ctx))
	}
	w.Net.Close()
	if w.Boss != nil {
		errs = append(errs, w.Boss.Close())
	}
	return errors.Join(errs...)
}
