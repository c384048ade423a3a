package audit

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/uid"
)

// memoryTrail stores entries, except before a time.
type memoryTrail struct {
	awayUntil time.Time
	mu        sync.Mutex
	entries   []Entry
	log       logtest.Log
}

func (m *memoryTrail) start(t *testing.T) *Recorder {
	r := New(Config{Now: time.Now, ToLog: true, Logger: slog.New(slog.NewTextHandler(&m.log, nil)), Store: func(_ context.Context, entries []Entry) error {
		if time.Now().Before(m.awayUntil) {
			return errors.New("postgres is away")
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.entries = append(m.entries, entries...)
		return nil
	}})
	go r.Run(t.Context())
	return r
}

// after returns what is stored when some simulated time has passed.
func (m *memoryTrail) after(d time.Duration) []Entry {
	<-time.After(d)
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries
}

func TestStrangersFillNeitherTheDatabaseNorTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail := &memoryTrail{}
		r := trail.start(t)
		const calls = 100_000
		for i := range calls {
			r.RecordRefusal(Act{Type: Refusal, Author: strconv.Itoa(i / 2)}, false)
		}
		r.RecordRefusal(Act{Type: Refusal, Author: "ada"}, true)
		entries := trail.after(3 * repeatWindow)
		var counted int64
		for _, e := range entries {
			counted += e.Times
		}
		const want = 2*maxRefusalsPerCaller + 2
		log := trail.log.String()
		if len(entries) != want || counted != calls+1 || strings.Count(log, "\n") != want || !strings.Contains(log, "author=ada") {
			t.Errorf("%d entries count %d refusals; the log:\n%s", len(entries), counted, log)
		}
	})
}

func TestARepeatedReadIsRecordedOnceInAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail := &memoryTrail{}
		r := trail.start(t)
		for i, want := range []int{1, 1, 2} {
			r.RecordOnce(Act{Type: Read, Author: "ada"}, uid.Workflow{1})
			if entries := trail.after(repeatWindow * 2 / 3); len(entries) != want {
				t.Errorf("after read %d: %v", i, entries)
			}
		}
	})
}

func TestEntriesWaitForPostgresInBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail := &memoryTrail{awayUntil: time.Now().Add(3 * flushInterval)}
		r := trail.start(t)
		for i := range maxPendingEntries + 5 {
			r.Record(Act{Type: Read, Author: strconv.Itoa(i)})
		}
		entries := trail.after(time.Minute)
		warnings := strings.Count(trail.log.String(), "WARN")
		if len(entries) != maxPendingEntries || r.Lost.Load() != 5 || warnings != 1 {
			t.Errorf("%d entries, %d lost, %d warnings", len(entries), r.Lost.Load(), warnings)
		}
	})
}
