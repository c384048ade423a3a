package live

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
)

func TestTally(t *testing.T) {
	const second = int64(1e6)
	begin := int64(1_700_000_040) * second // a full minute
	end := func(route int32, ending model.Ending, ran, waited time.Duration) model.Finish {
		return model.Finish{Ending: ending, Ran: ran, Route: route, Waited: waited}
	}
	again := func(f model.Finish) model.Finish {
		f.WillRetry = true
		return f
	}
	group := []model.Finish{
		end(1, model.EndSucceeded, 10*time.Microsecond, 5*time.Microsecond), again(end(1, model.EndFailed, 20*time.Microsecond, 5*time.Microsecond)), end(2, model.EndFailed, time.Microsecond, 0),
		end(1, model.EndCancelled, 0, 0), again(end(1, model.EndSnoozed, time.Hour, 0)), end(2, model.EndSucceeded, 0, 0), end(1, model.EndSucceeded, time.Hour, 0),
	}
	flushed := make([]model.Flushed, len(group))
	flushed[5].Stale = true
	flushed[6].Err = errors.New("refused")
	var tl Tally
	tl.Ended(begin, group, flushed)
	tl.Started(begin+second, 3)
	tl.Ended(begin+61*second, group[:1], flushed[:1])

	rates := tl.Rates(begin + 62*second)
	if len(rates) != 62 {
		t.Fatalf("%d rates", len(rates))
	}
	if r := rates[0]; r.GetSecond() != begin/second || r.GetSucceeded() != 1 || r.GetRetried() != 1 || r.GetFailed() != 1 || r.GetCancelled() != 1 || r.GetStarted() != 0 {
		t.Errorf("first second %v", r)
	}
	if rates[1].GetStarted() != 3 || rates[2].GetSucceeded() != 0 || rates[61].GetSucceeded() != 1 {
		t.Errorf("rates %v", rates)
	}
	if late := tl.Rates(begin + 3600*second); len(late) != rateWindowSeconds || late[0].GetSecond() != begin/second+3000 || late[599].GetSucceeded() != 0 {
		t.Errorf("%d rates an hour later, from %v", len(late), late[0])
	}

	var written []store.MinuteSum
	fail := error(safe{})
	add := func(_ context.Context, sums []store.MinuteSum) error {
		if fail != nil {
			return fail
		}
		written = append(written, sums...)
		return nil
	}
	if err := tl.Write(t.Context(), add); err == nil {
		t.Fatal("an error is not told")
	}
	fail = nil
	tl.Ended(begin+30*second, group[:1], flushed[:1])
	if all, settled := tl.Succeeded(); all != 3 || settled != 0 {
		t.Errorf("%d succeeded, %d settled before they are written", all, settled)
	}
	if err := tl.Write(t.Context(), add); err != nil {
		t.Fatal(err)
	}
	if all, settled := tl.Succeeded(); all != 3 || settled != 3 {
		t.Errorf("%d succeeded, %d settled", all, settled)
	}
	want := map[minuteKey]store.MinuteSum{
		{begin / second / 60, 1}: {Succeeded: 2, Retried: 1, Cancelled: 1, RunUs: 40, WaitUs: 15},
		{begin / second / 60, 2}: {Failed: 1, RunUs: 1},
		{begin/second/60 + 1, 1}: {Succeeded: 1, RunUs: 10, WaitUs: 5},
	}
	if len(written) != len(want) {
		t.Errorf("written %v", written)
	}
	for _, s := range written {
		k := minuteKey{s.Minute.Unix() / 60, s.Route}
		s.Minute, s.Route = time.Time{}, 0
		s.Times = nil // of attempts that a worker ran
		if !reflect.DeepEqual(s, want[k]) {
			t.Errorf("%v: got %+v, want %+v", k, s, want[k])
		}
	}
	// What may have been written is not written again.
	tl.Ended(begin, group, flushed)
	fail = errors.New("cut off")
	if err := tl.Write(t.Context(), add); err == nil {
		t.Fatal("an error is not told")
	}
	fail, written = nil, nil
	if err := tl.Write(t.Context(), add); err != nil || len(written) != 0 {
		t.Errorf("written %v, %v", written, err)
	}
	if all, settled := tl.Succeeded(); all != 4 || settled != 4 {
		t.Errorf("%d succeeded, %d settled, one of which is lost", all, settled)
	}
}

// safe is the error of a statement that was not sent.
type safe struct{}

func (safe) Error() string     { return "not sent" }
func (safe) SafeToRetry() bool { return true }

func BenchmarkTally(b *testing.B) {
	var tl Tally
	group := make([]model.Finish, 2000)
	for i := range group {
		group[i] = model.Finish{Ending: model.EndSucceeded, Route: int32(i % 3), Waited: time.Microsecond}
	}
	flushed := make([]model.Flushed, len(group))
	for b.Loop() {
		tl.Ended(1e15, group, flushed)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(group)), "ns/job")
}

// Times are those of attempts that a worker ran, also if their first write fails.
func TestTallyOfTimes(t *testing.T) {
	var tl Tally
	group := []model.Finish{
		{Route: 1, Ending: model.EndSucceeded, Worker: "w", Ran: time.Second},
		{Route: 1, Ending: model.EndFailed, WillRetry: true, Worker: "w", Ran: time.Second},
		{Route: 1, Ending: model.EndSnoozed, WillRetry: true, Worker: "w"},
		{Route: 1, Ending: model.EndFailed}, // it expired in its queue
	}
	tl.Ended(60e6, group, make([]model.Flushed, len(group)))
	for _, fail := range []error{safe{}, nil} {
		err := tl.Write(t.Context(), func(_ context.Context, sums []store.MinuteSum) error {
			if ran, _ := sums[0].Times.Percentile(50); sums[0].Times.Count() != 2 || ran.Round(time.Second) != time.Second {
				t.Errorf("times %v", sums[0].Times)
			}
			return fail
		})
		if !errors.Is(err, fail) {
			t.Fatal(err)
		}
	}
	if got := tl.ByRoute()[1]; got != (Attempts{Succeeded: 1, Failed: 1, Retried: 1}) {
		t.Errorf("attempts %+v", got)
	}
}
