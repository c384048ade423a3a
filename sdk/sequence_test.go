package heddle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// listSource is a list of jobs behind an iterator that counts its readings.
type listSource struct {
	size      int
	worksOnce bool // a reading continues where the last one has stopped
	hasStamps bool // the arguments differ in each reading
	allEqual  bool
	hasHeader bool                   // each reading starts with a fixed job
	beforeJob func(reading, row int) // may be nil

	readings, next int
}

func (s *listSource) jobs(yield func(Job) bool) {
	s.readings++
	if !s.worksOnce {
		s.next = 0
	}
	if s.hasHeader && !yield(greet.Job("header")) {
		return
	}
	for s.next < s.size {
		s.next++
		if s.beforeJob != nil {
			s.beforeJob(s.readings, s.next)
		}
		args := fmt.Sprint(s.next)
		switch {
		case s.hasStamps:
			args += fmt.Sprint(" in reading ", s.readings)
		case s.allEqual:
			args = ""
		}
		if !yield(greet.Job(args)) {
			return
		}
	}
}

func workflowOf(jobs iter.Seq[Job]) *Workflow {
	wf := NewWorkflow("list")
	wf.AddAll(jobs)
	return wf
}

// lastStoredJobs counts the distinct jobs of the last complete stream.
func lastStoredJobs(p *peer) int {
	distinct := map[string]bool{}
	p.do(func() {
		if len(p.streams) == 0 {
			return
		}
		for _, part := range p.streams[len(p.streams)-1] {
			for _, node := range part.GetChunk().GetNodes() {
				distinct[string(node.GetJob().GetArgs())] = true
			}
		}
	})
	return len(distinct)
}

func TestSubmitRetriesAStreamWithoutLosingJobs(t *testing.T) {
	const size = 5 * maxChunkEntries
	_, half, err := Encode(t.Context(), nil, workflowOf((&listSource{size: size / 2}).jobs))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		source       listSource
		keptBytes    int
		cutBefore    []int // rows of the first reading
		wantReadings int
		wantUsedUp   bool
	}{
		"cut in the middle":             {source: listSource{worksOnce: true}, cutBefore: []int{size / 2}, wantReadings: 1},
		"cut before the last chunk":     {source: listSource{worksOnce: true}, cutBefore: []int{size}, wantReadings: 1},
		"cut three times":               {source: listSource{worksOnce: true}, cutBefore: []int{size / 4, size / 2, size}, wantReadings: 1},
		"cut before the copy is full":   {source: listSource{worksOnce: true}, keptBytes: len(half), cutBefore: []int{size / 4}, wantReadings: 1},
		"cut after that":                {source: listSource{}, keptBytes: len(half), cutBefore: []int{size * 3 / 4}, wantReadings: 2},
		"cut after that, with stamps":   {source: listSource{hasStamps: true}, keptBytes: len(half), cutBefore: []int{size * 3 / 4}, wantReadings: 3},
		"cut after that, and used up":   {source: listSource{worksOnce: true}, keptBytes: len(half), cutBefore: []int{size * 3 / 4}, wantUsedUp: true},
		"cut at its end, and used up":   {source: listSource{worksOnce: true}, keptBytes: len(half), cutBefore: []int{size}, wantUsedUp: true},
		"equal jobs, cut, and used up":  {source: listSource{worksOnce: true, allEqual: true}, keptBytes: 1, cutBefore: []int{size / 4}, wantUsedUp: true},
		"a header, cut, and used up":    {source: listSource{worksOnce: true, hasHeader: true}, keptBytes: 1, cutBefore: []int{size / 4}, wantUsedUp: true},
		"not cut, with too long a list": {source: listSource{worksOnce: true}, keptBytes: 1, wantReadings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.keptBytes > 0 {
					defer func(usual int) { maxKeptBytes = usual }(maxKeptBytes)
					maxKeptBytes = c.keptBytes
				}
				p := newPeer()
				client, nets, done := serve(t, ClientConfig{}, p)
				defer done()
				c.source.size = size
				c.source.beforeJob = func(reading, row int) {
					if reading == 1 && slices.Contains(c.cutBefore, row) {
						synctest.Wait()
						nets[0].cut()
						synctest.Wait()
					}
				}
				run, err := client.Submit(t.Context(), workflowOf(c.source.jobs))
				synctest.Wait()
				if c.wantUsedUp {
					if !errors.Is(err, errUsedUp) || !errors.Is(err, ErrInvalid) || errors.Is(err, ErrUnavailable) || len(p.streams) > 0 {
						t.Fatalf("%v, and %d streams were stored", err, len(p.streams))
					}
					return
				}
				if err != nil || lastStoredJobs(p) != size || c.source.readings != c.wantReadings {
					t.Fatalf("%v; stored %d of %d jobs in %d readings, want %d", err, lastStoredJobs(p), size, c.source.readings, c.wantReadings)
				}
				if h := p.streams[0][0].GetHeader(); len(p.streams) != 1 || h.GetId() != run.ID() || h.GetRepeat() != (len(c.cutBefore) > 0) {
					t.Errorf("%d streams, with the header %v", len(p.streams), h)
				}
			})
		})
	}
}

func TestSubmitReadsAnIteratorOnceIfTheFirstEngineIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeer()
		client, _, done := serve(t, ClientConfig{Addrs: []string{"http://down:1"}}, p)
		defer done()
		source := listSource{size: 3 * maxChunkEntries, worksOnce: true}
		if _, err := client.Submit(t.Context(), workflowOf(source.jobs)); err != nil || lastStoredJobs(p) != source.size {
			t.Errorf("%v; stored %d of %d jobs", err, lastStoredJobs(p), source.size)
		}
	})
}

func TestARepeatedCallDoesNotStoreTheRestOfAList(t *testing.T) {
	firstCalls := map[string]func(ctx context.Context, down *Client, wf *Workflow) error{
		"Submit": func(ctx context.Context, down *Client, wf *Workflow) error {
			_, err := down.Submit(ctx, wf)
			return err
		},
		"PutSchedule": func(ctx context.Context, down *Client, wf *Workflow) error {
			return down.PutSchedule(ctx, Schedule{Name: "s", Cron: "@daily", Work: wf})
		},
	}
	sources := []listSource{{}, {hasStamps: true}, {allEqual: true}, {worksOnce: true}, {worksOnce: true, allEqual: true}}
	for name, firstCall := range firstCalls {
		for _, size := range []int{100, 3 * maxChunkEntries} {
			for _, source := range sources {
				synctest.Test(t, func(t *testing.T) {
					down, _, stop := serve(t, ClientConfig{Addrs: []string{"http://down:1"}, RetryFor: -1})
					defer stop()
					client, _, done := serve(t, ClientConfig{}, newPeer())
					defer done()
					source.size = size
					wf := workflowOf(source.jobs)
					if err := firstCall(t.Context(), down, wf); !errors.Is(err, ErrUnavailable) {
						t.Fatal(err)
					}
					for range 2 {
						_, err := client.Submit(t.Context(), wf)
						if source.worksOnce != errors.Is(err, errUsedUp) || source.worksOnce != (err != nil) {
							t.Errorf("%s, and then Submit of %+v: %v", name, source, err)
						}
					}
				})
			}
		}
	}
}

func TestSubmitAfterABadRowDoesNotStoreTheRest(t *testing.T) {
	for _, badRow := range []int{1, 40} {
		row := 0
		wf := NewWorkflow("rows")
		wf.AddSeq(func(yield func(Job, error) bool) {
			for row < 100 {
				row++
				var err error
				if row == badRow {
					err = errors.New("bad row")
				}
				if !yield(greet.Job(fmt.Sprint(row)), err) {
					return
				}
			}
		})
		if _, _, err := Encode(t.Context(), nil, wf); !strings.HasSuffix(fmt.Sprint(err), fmt.Sprintf("job %d of a sequence: bad row", badRow)) {
			t.Fatal(err)
		}
		if _, _, err := Encode(t.Context(), nil, wf); !errors.Is(err, errUsedUp) {
			t.Errorf("after the bad row %d: %v", badRow, err)
		}
	}
}

// The cursor is outside the iterator, and stays on the last page.
func TestALoopOverPagesThatRepeatsItsLastPageIsUsedUp(t *testing.T) {
	const pages = 6
	for _, pageSize := range []int{50, 1000, 10_000} {
		page, failure := 0, errors.New("connection lost")
		wf := NewWorkflow("pages")
		wf.AddSeq(func(yield func(Job, error) bool) {
			for ; ; page++ {
				if page == 1 && failure != nil {
					yield(Job{}, failure)
					return
				}
				for row := range pageSize {
					if !yield(greet.Job(fmt.Sprint(page*pageSize+row)), nil) {
						return
					}
				}
				if page == pages-1 {
					return
				}
			}
		})
		if _, _, err := Encode(t.Context(), nil, wf); !errors.Is(err, failure) {
			t.Fatal(err)
		}
		failure = nil
		if _, _, err := Encode(t.Context(), nil, wf); !errors.Is(err, errUsedUp) {
			t.Errorf("with pages of %d jobs, the second reading has lost the first page and returned %v", pageSize, err)
		}
	}
}

func TestAListThatRestartsMayChangeAfterAnError(t *testing.T) {
	for name, c := range map[string]struct {
		before, after int
		wantWarning   string
	}{
		"a failed query, and then jobs":    {before: 0, after: 3},
		"a failed query, and then no jobs": {before: 0, after: 0, wantWarning: "yielded no jobs"},
		"more jobs":                        {before: 3, after: 500},
		"fewer jobs":                       {before: 100, after: 1, wantWarning: "yielded fewer jobs"},
	} {
		loggedSequenceWarnings.Clear()
		size, failure := c.before, errors.New("connection lost")
		wf := NewWorkflow("rows")
		wf.AddSeq(func(yield func(Job, error) bool) {
			for row := range size {
				yield(greet.Job(fmt.Sprint(row, " of ", size)), nil) // like many short iterators, it ignores the result
			}
			if failure != nil {
				yield(Job{}, failure)
			}
		})
		if _, _, err := Encode(t.Context(), nil, wf); !errors.Is(err, failure) {
			t.Fatal(err)
		}
		size, failure = c.after, nil
		var err error
		_, log := runHandler(t.Context(), func(ctx context.Context) { _, _, err = Encode(ctx, nil, wf) })
		if text := log.String(); err != nil || !strings.Contains(text, c.wantWarning) || (text == "") != (c.wantWarning == "") {
			t.Errorf("%s: %v; want the warning %q: %s", name, err, c.wantWarning, text)
		}
	}
}

// This is also what a retried transaction does.
func TestAWorkflowMayBeSubmittedAgainWithAnotherList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Log
		p := newPeer()
		client, _, done := serve(t, ClientConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))}, p)
		defer done()
		loggedSequenceWarnings.Clear()
		source := listSource{hasStamps: true}
		wf := workflowOf(source.jobs)
		for i, size := range []int{0, 3, 5, 0, 2, 0, 0} {
			source.size = size
			if _, err := client.Submit(t.Context(), wf); err != nil {
				t.Fatal(err)
			}
			if stored := len(p.submits[i].GetSubmissions()[0].GetGraph().GetNodes()); stored != size || source.readings != i+1 {
				t.Errorf("submission %d stored %d of %d jobs, after %d readings", i+1, stored, size, source.readings)
			}
		}
		if text := log.String(); strings.Count(text, "sequence_test.go:") != 2 || strings.Count(text, "had some in an earlier call") != 1 {
			t.Errorf("want one warning for an empty list, and one for a list that has become empty: %s", text)
		}
	})
}

func TestThePanicOfAnIteratorKeepsItsStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeer()
		client, _, done := serve(t, ClientConfig{}, p)
		defer done()
		source := listSource{size: 3 * maxChunkEntries, beforeJob: func(_, row int) {
			if row == 2*maxChunkEntries {
				panic("bad row")
			}
		}}
		defer func() {
			value, stack := recover(), string(debug.Stack())
			synctest.Wait()
			if value != "bad row" || !strings.Contains(stack, "(*listSource).jobs") || len(p.streams) > 0 {
				t.Errorf("%v, and %d streams were stored:\n%s", value, len(p.streams), stack)
			}
		}()
		_, _ = client.Submit(t.Context(), workflowOf(source.jobs))
	})
}

// runHandler runs a handler without a worker, and returns its output and its log.
func runHandler(ctx context.Context, handler func(context.Context)) (output attempt.Output, log *logtest.Log) {
	log = &logtest.Log{}
	a := &attempt.Attempt{Lease: &heddlev1.Lease{}, BaseLogger: slog.New(slog.NewTextHandler(log, nil))}
	run := func(ctx context.Context, _ []byte) ([]byte, error) {
		handler(ctx)
		return nil, nil
	}
	a.Run(attempt.With(ctx, a), run, func(o attempt.Output) { output = o })
	return output, log
}

func TestThenFromSeveralGoroutines(t *testing.T) {
	output, _ := runHandler(t.Context(), func(ctx context.Context) {
		var adders sync.WaitGroup
		for page := range 8 {
			adders.Go(func() {
				for row := range 250 {
					Then(ctx).Add(greet.Job("", JobOptions{Name: fmt.Sprint(page, "-", row)}))
				}
			})
		}
		adders.Wait()
	})
	if added := len(output.Then.GetNodes()); output.Err != nil || added != 2000 {
		t.Errorf("%v; added %d of 2000 jobs", output.Err, added)
	}
}

func TestThenWarnsOnceAfterTheHandlerHasReturned(t *testing.T) {
	for name, prepare := range map[string]func(ctx context.Context) (late func()){
		"the first call": func(ctx context.Context) func() {
			return func() { Then(ctx).Add(greet.Job("")) }
		},
		"an earlier group": func(ctx context.Context) func() {
			batch := Then(ctx).Batch("b")
			return func() { batch.Add(greet.Job("")).After(batch) }
		},
	} {
		var late func()
		output, log := runHandler(t.Context(), func(ctx context.Context) { late = prepare(ctx) })
		late()
		late()
		if output.Err != nil || strings.Count(log.String(), "had already returned") != 1 {
			t.Errorf("%s: %v; want one warning: %s", name, output.Err, log.String())
		}
	}
}

func TestThenAfterTheContextHasEnded(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(ErrTimeout)
	for name, handler := range map[string]func(context.Context){
		"AddAll": func(ctx context.Context) { Then(ctx).AddAll(jobs(3, noop)) },
		"a loop": func(ctx context.Context) {
			for job := range jobs(3, noop) {
				Then(ctx).Add(job)
			}
		},
	} {
		output, log := runHandler(ctx, handler)
		if output.Err != nil || len(output.Then.GetNodes()) != 3 || !strings.Contains(log.String(), "may have stopped early") {
			t.Errorf("%s: a late success must count, with a warning: %v, %s", name, output, log.String())
		}
	}
	output, _ := runHandler(ctx, func(ctx context.Context) { Then(ctx).AddAll(jobs(0, noop)) })
	if !errors.Is(output.Err, ErrTimeout) || attempt.ControlOf(output.Err) != nil {
		t.Errorf("an empty list must cost only the attempt: %v", output.Err)
	}
}
