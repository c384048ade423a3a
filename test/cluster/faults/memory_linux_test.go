package faults

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// memory gives the present and the highest resident memory of a process, in
// bytes.
func (p *process) memory() (now, peak int64) {
	p.t.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	if err != nil {
		p.t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		var kb int64
		if n, _ := fmt.Sscanf(line, "VmRSS: %d kB", &kb); n == 1 {
			now = kb << 10
		}
		if n, _ := fmt.Sscanf(line, "VmHWM: %d kB", &kb); n == 1 {
			peak = kb << 10
		}
	}
	if now == 0 || peak == 0 {
		p.t.Fatalf("no memory in %s", raw)
	}
	return now, peak
}

// stream is a workflow of one batch with n jobs that exist only while they are
// sent.
func stream(n int, id string) *heddle.Workflow {
	wf := heddle.NewWorkflow("stream", heddle.WorkflowOptions{ID: id})
	b := wf.Batch("members")
	b.AddAll(func(yield func(heddle.Job) bool) {
		job := taskKind.Job(task{Busy: 1})
		for range n {
			if !yield(job) {
				return
			}
		}
	})
	wf.Add(taskKind.Job(task{})).After(b)
	return wf
}

// Large graphs stream through, whether they are taken or too large: the engine
// keeps their structure, some 40 bytes a node, and never their jobs. A graph over the
// limit is refused whole.
func TestLargeGraphsNeedLittleMemory(t *testing.T) {
	rounds.Long(t)
	dsn := enginetest.Database(t)
	s := serve(t, dsn, 10*time.Second)
	c := s.client(nil)
	// A first graph, so that what any stream needs is there.
	if _, err := c.Submit(t.Context(), stream(20_000, newID())); err != nil {
		t.Fatal(err)
	}
	const most = memoryFactor * 256 << 20 // the collector lets twice what is kept pile up, more on a busy machine
	measure := func(what string, submit func()) {
		t.Helper()
		before, _ := s.memory()
		begin := time.Now()
		submit()
		_, peak := s.memory()
		t.Logf("%s: %v, resident memory %d MiB before, at most %d MiB", what, time.Since(begin).Round(time.Millisecond), before>>20, peak>>20)
		if peak-before > most {
			t.Errorf("%s: the engine grew by %d MiB", what, (peak-before)>>20)
		}
	}
	kept, over := newID(), newID()
	const large = 1_000_000 // as a letter to a million people
	measure(fmt.Sprintf("%d nodes", large), func() {
		if _, err := c.Submit(t.Context(), stream(large, kept)); err != nil {
			t.Error(err)
		}
	})
	measure("a graph over the limit", func() {
		_, err := c.Submit(t.Context(), stream(1_100_000, over))
		wantInvalid(t, "1,100,001 jobs", err, "1100000", "--max-nodes")
	})
	status, err := c.Run(kept).Get(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if status.Nodes != large+2 {
		t.Errorf("%d nodes were kept of %d", status.Nodes, large+2)
	}
	_, err = c.Run(over).Get(t.Context())
	wantError(t, "the graph over the limit", err, heddle.ErrNotFound)
	conn := dial(t, dsn)
	defer conn.Close(t.Context())
	var left int
	if err := conn.QueryRow(t.Context(), "SELECT (SELECT count(*) FROM jobs WHERE workflow_id = $1) + (SELECT count(*) FROM batches WHERE workflow_id = $1)", over).Scan(&left); err != nil || left != 0 {
		t.Errorf("%d rows are left of the graph over the limit: %v", left, err)
	}
	// The large one is alive: cancelling it ends all of it.
	if err := c.Run(kept).Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	if o, err := c.Run(kept).Wait(t.Context()); err != nil || o != heddle.Cancelled {
		t.Errorf("the cancelled graph: %v, %v", o, err)
	}
}

var waitsFlag = flag.Int("waits", 50_000, "workflows in TestWaitsAreOnlyRows")

// Workflows that wait for a signal for a month cost a leader neither memory nor time at its
// start. "-waits 1000000" takes some minutes.
func TestWaitsAreOnlyRows(t *testing.T) {
	rounds.Long(t)
	s := serve(t, enginetest.Database(t), time.Minute)
	c := s.client(nil)
	hire(t, s, newEvents(t), "worker", 10, nil)
	restart := func() (time.Duration, int64) {
		s.kill()
		begin := time.Now()
		s.launch()
		took := time.Since(begin)
		if _, err := taskKind.Call(t.Context(), c, task{}); err != nil {
			t.Fatal(err)
		}
		_, peak := s.memory()
		t.Logf("started in %v, with %d MiB", took, peak>>20)
		return took, peak
	}
	emptyStart, emptyMemory := restart()

	paid := heddle.NewSignal[int]("paid")
	var last *heddle.Run
	for left := *waitsFlag; left > 0; left -= 500 {
		works := make([]heddle.Work, min(left, 500))
		for i := range works {
			wf := heddle.NewWorkflow("order")
			wf.Add(taskKind.Job(task{})).After(wf.Add(paid.Wait(30*24*time.Hour, heddle.JobOptions{Name: "paid"})))
			works[i] = wf
		}
		runs, err := c.SubmitAll(t.Context(), works...)
		if err != nil {
			t.Fatal(err)
		}
		last = runs[0]
	}
	if start, memory := restart(); start > emptyStart+rounds.Most(time.Second, time.Minute) || memory > emptyMemory+memoryFactor*10<<20 {
		t.Errorf("%d waiting workflows weigh on the leader", *waitsFlag)
	}
	if err := paid.Send(t.Context(), last, "paid", 1); err != nil {
		t.Fatal(err)
	}
	if o, err := last.Wait(t.Context()); err != nil || o != heddle.Succeeded {
		t.Errorf("after its signal: %v, %v", o, err)
	}
}
