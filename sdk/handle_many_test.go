package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

var insertMany = NewKind[int, int]("test.insert")

type rowItems = []*Item[int, int]

// manyRig is a worker with a HandleMany handler. The node of each job is the number of its row.
type manyRig struct {
	*rig
	mu    sync.Mutex
	calls []string // when each call began, and its rows
}

func manyBubble(t *testing.T, opts ManyOptions, handler func(context.Context, rowItems) error, body func(*manyRig)) {
	t.Helper()
	m := &manyRig{}
	bubble(t, WorkerConfig{}, func(r *rig) {
		m.rig = r
		start := time.Now()
		insertMany.HandleMany(r.w, opts, func(ctx context.Context, items rowItems) error {
			var rows []int
			for _, item := range items {
				rows = append(rows, item.Args)
			}
			m.mu.Lock()
			m.calls = append(m.calls, fmt.Sprint(time.Since(start).Round(time.Second), rows))
			m.mu.Unlock()
			return handler(ctx, items)
		})
	}, func(*rig) { body(m) })
}

// addRow returns when the worker has received a job for the row.
func (m *manyRig) addRow(row int32, edit ...func(*heddlev1.Lease)) *heddlev1.HeldLease {
	var lease *heddlev1.Lease
	m.p.add(1, insertMany.Name(), slices.Insert(edit, 0, func(l *heddlev1.Lease) {
		l.Node, l.Args = row, fmt.Append(nil, row)
		lease = l
	})...)
	time.Sleep(10 * time.Millisecond) // simulated time, in which the worker polls again
	synctest.Wait()
	return &heddlev1.HeldLease{WorkflowId: lease.GetWorkflowId(), Node: row, Lease: lease.GetLease()}
}

func (m *manyRig) cancel(l *heddlev1.HeldLease) {
	m.p.do(func() { m.p.cancel, m.p.commands = append(m.p.cancel, l), m.p.commands+1 })
	time.Sleep(time.Second) // simulated time, in which the command arrives
}

// want waits for the reports, and compares the calls and the endings, which are in the order of the rows.
func (m *manyRig) want(calls string, endings ...string) []*heddlev1.AttemptReport {
	m.t.Helper()
	reports := m.reported(len(endings))
	slices.SortFunc(reports, func(a, b *heddlev1.AttemptReport) int { return cmp.Compare(a.GetNode(), b.GetNode()) })
	var got []string
	for _, r := range reports {
		got = append(got, strings.TrimPrefix(r.GetEnding().String(), "ENDING_"))
	}
	if !slices.Equal(got, endings) {
		m.t.Errorf("endings: got %v, want %v; reports: %v", got, endings, reports)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := strings.Join(m.calls, ", "); got != calls {
		m.t.Errorf("calls: got %s, want %s", got, calls)
	}
	return reports
}

func acceptRows(context.Context, rowItems) error { return nil }

func awaitEndOfCall(ctx context.Context, _ rowItems) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestHandleManyCallsWhenFullOrDue(t *testing.T) {
	manyBubble(t, ManyOptions{MaxCount: 3, MaxDelay: 10 * time.Second}, acceptRows, func(m *manyRig) {
		for row := range int32(4) {
			m.addRow(row + 1)
		}
		time.Sleep(6 * time.Second) // simulated time
		m.addRow(5)
		m.want("0s [1 2 3], 10s [4 5]", slices.Repeat([]string{"SUCCEEDED"}, 5)...)
	})
}

func TestHandleManyKeepsJobsApart(t *testing.T) {
	handler := func(ctx context.Context, items rowItems) error {
		if attempt.From(ctx) != nil {
			t.Error("the context of the call belongs to a job")
		}
		items[0].Result = 42
		Then(items[0].Context).Add(noop.Job(None{}))
		items[1].Err = errors.New("locked")
		items[2].Err = NoRetry(errors.New("invalid"))
		items[3].Err = Snooze(time.Minute)
		slices.Reverse(items) // the slice belongs to the handler
		return nil
	}
	manyBubble(t, ManyOptions{MaxCount: 4, MaxDelay: time.Minute}, handler, func(m *manyRig) {
		m.addRow(5, func(l *heddlev1.Lease) { l.Args = []byte(`"not a number"`) })
		for row := range int32(4) {
			m.addRow(row + 1)
		}
		reports := m.want("0s [1 2 3 4]", "SUCCEEDED", "FAILED", "FAILED_NO_RETRY", "SNOOZED", "FAILED")
		if string(reports[0].GetResult()) != "42" || len(reports[0].GetThen().GetNodes()) != 1 || reports[1].GetError() != "locked" {
			t.Errorf("reports: %v", reports)
		}
	})
}

func TestHandleManyFailsEveryItem(t *testing.T) {
	for want, end := range map[string]func() error{
		"database is down":        func() error { return errors.New("database is down") },
		"panic: out of range":     func() error { panic("out of range") },
		"exited its goroutine":    func() error { runtime.Goexit(); return nil },
		"applies to a single job": func() error { return attempt.ErrDone },
	} {
		t.Run(want, func(t *testing.T) {
			manyBubble(t, ManyOptions{MaxCount: 2}, func(context.Context, rowItems) error { return end() }, func(m *manyRig) {
				m.addRow(1)
				m.addRow(2)
				for _, r := range m.want("0s [1 2]", "FAILED", "FAILED") {
					if !strings.Contains(r.GetError(), want) {
						t.Errorf("row %d: %s", r.GetNode(), r.GetError())
					}
				}
			})
		})
	}
}

func TestHandleManyHasTheEarliestTimeLimit(t *testing.T) {
	for name, options := range map[string]*heddlev1.JobOptions{
		"timeout":   {Timeout: durationpb.New(10 * time.Second)},
		"heartbeat": {HeartbeatTimeout: durationpb.New(10 * time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			manyBubble(t, ManyOptions{MaxDelay: time.Hour}, awaitEndOfCall, func(m *manyRig) {
				m.addRow(1)
				m.addRow(2, func(l *heddlev1.Lease) { l.Options = options })
				reports := m.want("5s [1 2]", "FAILED", "TIMEOUT")
				if !strings.Contains(reports[0].GetError(), "HandleMany call reached its time limit") {
					t.Errorf("the job without a limit failed with: %s", reports[0].GetError())
				}
			})
		})
	}
}

func TestHandleManyAndCancels(t *testing.T) {
	opts := ManyOptions{MaxCount: 2, MaxDelay: time.Hour}
	t.Run("before the call", func(t *testing.T) {
		manyBubble(t, opts, acceptRows, func(m *manyRig) {
			m.cancel(m.addRow(1))
			m.addRow(2)
			m.addRow(3)
			m.want("1s [2 3]", "CANCELLED", "SUCCEEDED", "SUCCEEDED")
		})
	})
	t.Run("one job during the call", func(t *testing.T) {
		slow := func(ctx context.Context, items rowItems) error {
			time.Sleep(5 * time.Second) // simulated time
			if !errors.Is(context.Cause(items[0].Context), ErrCancelled) {
				t.Error("the context of the cancelled job has not ended")
			}
			return ctx.Err()
		}
		manyBubble(t, opts, slow, func(m *manyRig) {
			first := m.addRow(1)
			m.addRow(2)
			m.cancel(first)
			m.want("0s [1 2]", "SUCCEEDED", "SUCCEEDED")
		})
	})
	t.Run("all jobs during the call", func(t *testing.T) {
		manyBubble(t, opts, awaitEndOfCall, func(m *manyRig) {
			first, second := m.addRow(1), m.addRow(2)
			m.cancel(first)
			m.cancel(second)
			m.want("0s [1 2]", "CANCELLED", "CANCELLED")
		})
	})
}

func TestHandleManyWhenTheWorkerStops(t *testing.T) {
	for ending, handler := range map[string]func(context.Context, rowItems) error{"SUCCEEDED": acceptRows, "RELEASED": awaitEndOfCall} {
		t.Run(ending, func(t *testing.T) {
			manyBubble(t, ManyOptions{MaxDelay: time.Hour}, handler, func(m *manyRig) {
				m.addRow(1)
				m.addRow(2)
				if err := m.finished(); err != nil {
					t.Error(err)
				}
				m.want("0s [1 2]", ending, ending)
			})
		})
	}
}

func TestHandleManyRefusesInvalidOptions(t *testing.T) {
	for want, opts := range map[string]ManyOptions{
		"MaxCount 11 is more than the worker's 10 slots": {MaxCount: 11},
		"MaxCount -1 is negative":                        {MaxCount: -1},
		"MaxDelay -1s is negative":                       {MaxDelay: -time.Second},
	} {
		w := NewWorker(nil, WorkerConfig{Slots: 10})
		insertMany.HandleMany(w, opts, acceptRows)
		if err := w.Run(t.Context()); err == nil || !strings.Contains(err.Error(), `HandleMany of kind "test.insert": `+want) {
			t.Errorf("%+v: got %v, want %q", opts, err, want)
		}
	}
}

func TestHandleManyDoesNotWaitOnAFullWorker(t *testing.T) {
	calls := make(chan int, 400)
	bubble(t, WorkerConfig{}, func(r *rig) {
		noop.Do(r.w, func(ctx context.Context, _ None) error { return awaitEndOfCall(ctx, nil) })
		insertMany.HandleMany(r.w, ManyOptions{MaxCount: 100, MaxDelay: 10 * time.Second}, func(_ context.Context, items rowItems) error {
			calls <- len(items)
			return nil
		})
	}, func(r *rig) {
		start := time.Now()
		r.p.add(1, noop.Name())
		r.p.add(400, insertMany.Name())
		r.reported(400)
		if first, took := <-calls, time.Since(start); first != 99 || took > time.Second {
			t.Errorf("beside a long job, the first call had %d rows, and all took %v", first, took)
		}

		r.p.add(5, insertMany.Name())
		time.Sleep(time.Second) // simulated time
		if reports := len(r.reported(400)); reports != 400 {
			t.Errorf("%d rows have finished, although the worker had free slots and MaxDelay had not passed", reports)
		}
		r.p.add(94, noop.Name())
		r.reported(405)
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("other jobs took the last slots, but the rows waited until %v", took)
		}
	})
}

func TestHandleManyKeepsCollectingBesideShortJobs(t *testing.T) {
	calls := make(chan int, 20)
	bubble(t, WorkerConfig{}, func(r *rig) {
		noop.Do(r.w, func(context.Context, None) error {
			time.Sleep(50 * time.Millisecond) // simulated time
			return nil
		})
		insertMany.HandleMany(r.w, ManyOptions{MaxCount: 20, MaxDelay: 10 * time.Second}, func(_ context.Context, items rowItems) error {
			calls <- len(items)
			return nil
		})
	}, func(r *rig) {
		for range 20 {
			r.p.add(1, insertMany.Name())
			r.p.add(49, noop.Name())
		}
		r.reported(1000)
		if first := <-calls; first != 20 {
			t.Errorf("the first call had %d of 20 rows", first)
		}
	})
}
