package outbox

import (
	"bytes"
	"context"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// Lines come out as from a plain list of messages, however they are added, dropped and taken.
func TestLinesAgainstAList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var (
			l      lineQueue
			want   []*heddlev1.StoredLine
			number int64
			held   int
		)
		for _, op := range rapid.SliceOf(rapid.IntRange(0, 4)).Draw(t, "ops") {
			switch {
			case op == 0 && len(want) > 0:
				_, size := l.pop()
				want, held = want[1:], held-size
			case op == 1 && len(want) > 0:
				text := []byte("of another job")
				first, last, taken := l.moveTo(&text, rapid.IntRange(1, 20_000).Draw(t, "room"))
				var got heddlev1.LogLines
				if err := proto.Unmarshal(taken, &got); err != nil {
					t.Fatal(err)
				}
				n := len(got.Lines)
				if !proto.Equal(&got, &heddlev1.LogLines{Lines: want[:n]}) || first != want[0].Number || last != want[n-1].Number {
					t.Fatalf("lines %d to %d are %v, want %v", first, last, &got, want[:n])
				}
				want, held = want[n:], held-len(taken)
			default:
				number += rapid.Int64Range(1, 1000).Draw(t, "gap")
				level := rapid.Int32Range(-4, 8).Draw(t, "level")
				text := bytes.Repeat([]byte{byte(number)}, rapid.IntRange(0, 2*bounds.LogBytes).Draw(t, "size"))
				held += l.add(number, time.UnixMicro(number<<30), slog.Level(level), text)
				if len(text) > bounds.LogBytes {
					text = append(text[:bounds.LogBytes-len(cutMark)], cutMark...)
				}
				want = append(want, &heddlev1.StoredLine{Number: number, AtUs: number << 30, Level: level, Text: text})
			}
			if l.count != len(want) || l.size() != held || l.count == 0 && cap(l.body) > maxIdleBufferBytes {
				t.Fatalf("%d lines of %d bytes in room for %d, want %d of %d", l.count, l.size(), cap(l.body), len(want), held)
			}
		}
	})
}

// Lines do not wait for more until there is no room for them: while the engine keeps up, none
// is lost.
func TestFloodLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs, each = 2000, 25
		o, stored := New(1<<20), int64(0)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			o.Run(ctx, func(_ context.Context, req *heddlev1.TellRequest) {
				for _, n := range req.News {
					for _, c := range n.Chunks {
						stored += c.Last - c.First + 1
					}
				}
			})
		})
		all := make([]*JobBuffer, jobs)
		for i := range all {
			all[i] = o.NewJobBuffer(&heddlev1.Lease{Node: int32(i)})
		}
		text := make([]byte, 3*MaxBytes/2/jobs/each)
		for range each {
			for _, j := range all {
				j.Log(time.Now(), slog.LevelInfo, text)
			}
			synctest.Wait()
		}
		<-o.Flush()
		stop()
		wg.Wait()
		if stored != jobs*each || o.bytes.Load() != 0 {
			t.Errorf("%d of %d lines are stored, and %d bytes are left", stored, jobs*each, o.bytes.Load())
		}
	})
}

// A job that logs faster than the engine stores does not hold up the news of another.
func TestLoudJobLetsOthersSpeak(t *testing.T) {
	o := New(10_000)
	loud, quiet := o.NewJobBuffer(&heddlev1.Lease{Node: 1}), o.NewJobBuffer(&heddlev1.Lease{Node: 2})
	for range 100 {
		loud.Log(time.Now(), slog.LevelInfo, make([]byte, 1000))
	}
	quiet.Progress(1, 2, "")
	o.nextRequest()
	o.finishRequest()
	req, _ := o.nextRequest()
	if !slices.ContainsFunc(req.News, func(n *heddlev1.JobNews) bool { return n.Lease.Node == 2 }) {
		t.Error("the second request has nothing of the quiet job")
	}
}

// A job whose news is waiting already needs nothing that the sender or another job may hold.
func TestJobsDoNotWaitForEachOther(t *testing.T) {
	o := New(10_000)
	j := o.NewJobBuffer(&heddlev1.Lease{Node: 1})
	j.Progress(1, 2, "")
	o.mu.Lock()
	defer o.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		j.Log(time.Now(), slog.LevelInfo, []byte("a line"))
		j.Progress(2, 2, "")
		j.End()
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the job waits for the mutex of the outbox")
	}
}

// While the sender takes what jobs are still adding to, each line comes once and in order, and
// the last progress comes with the end.
func TestJobsTellWhileNewsIsTaken(t *testing.T) {
	const jobs, each = 300, 200
	o := New(10_000)
	o.Flush() // no pauses
	var last, final [jobs]int64
	ctx, stop := context.WithCancel(t.Context())
	var sender, handlers sync.WaitGroup
	sender.Go(func() {
		o.Run(ctx, func(_ context.Context, req *heddlev1.TellRequest) {
			for _, n := range req.News {
				node := n.Lease.Node
				for _, c := range n.Chunks {
					if c.First != last[node]+1 || final[node] != 0 {
						t.Errorf("job %d: line %d comes after line %d, or after the end", node, c.First, last[node])
					}
					last[node] = c.Last
				}
				if n.Ended {
					final[node] = n.Progress.Done
				}
			}
		})
	})
	for node := range int32(jobs) {
		handlers.Go(func() {
			j := o.NewJobBuffer(&heddlev1.Lease{Node: node})
			defer j.End()
			for i := range int64(each) {
				j.Log(time.Now(), slog.LevelInfo, []byte("a line"))
				j.Progress(i+1, each, "")
				runtime.Gosched()
			}
		})
	}
	handlers.Wait()
	<-o.Flush()
	stop()
	sender.Wait()
	for node := range jobs {
		if last[node] != each || final[node] != each {
			t.Fatalf("job %d: %d lines and a progress of %d, want %d", node, last[node], final[node], each)
		}
	}
	if left := o.bytes.Load(); left != 0 {
		t.Errorf("%d bytes are left", left)
	}
}

func TestNoteText(t *testing.T) {
	for note, want := range map[string]string{
		"a\x00b\xff":                           "a\uFFFDb\uFFFD",
		"x" + strings.Repeat("ä", bounds.Note): "x" + strings.Repeat("ä", bounds.Note/2-1),
	} {
		if got := storableNote(note); got != want {
			t.Errorf("%q becomes %q, want %q", note, got, want)
		}
	}
}
