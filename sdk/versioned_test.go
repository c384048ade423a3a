package heddle

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// withTotal writes a field that it does not have.
type withTotal struct{}

func (withTotal) MarshalJSON() ([]byte, error) { return []byte(`{"Total":3}`), nil }

func TestUnknownFields(t *testing.T) {
	type cart struct {
		Items  []struct{ Name string } `json:"items"`
		ByUser map[string]*struct{ Name string }
		Sum    withTotal
		Any    any
	}
	// Cases with the same shape follow each other, so that a wrong entry in the cache would show.
	for _, c := range []struct {
		stored      string
		known, want []string
	}{
		{stored: `{"ITEMS":[{"name":"a"}],"Any":{"x":1},"Sum":{"Total":3}}`},
		{stored: `{"a":0,"b":"","c":null,"d":[],"e":{"f":false}}`},
		{stored: `{"a":0,"b":"","c":null,"d":[1],"e":{"f":true}}`, want: []string{"d", "e"}},
		{stored: `{"items":[{},{"color":"red"}]}`, known: []string{"items.color"}},
		{stored: `{"items":[{},{"color":"red"}]}`, known: []string{"color", "items"}, want: []string{"items.color"}},
		{stored: `{"ByUser":{"ada":{"Age":3}}}`, want: []string{"ByUser.Age"}},
		{stored: `{"Postage":490}`, known: []string{"postage"}},
	} {
		got := typedJSON{[]byte(c.stored), reflect.TypeFor[cart]()}.unknownFields(noop.Versioned(c.known...).kind.known)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s with the list %q: got %q, want %q", c.stored, c.known, got, c.want)
		}
	}
}

// Programs compare the result of First with a signal, which they may have declared anew.
func TestVersionedDeclarationsAreComparable(t *testing.T) {
	if Event(NewSignal[None]("add").Versioned("a", "b")) != NewSignal[None]("add").Versioned("b", "a") {
		t.Error("equal signals differ")
	}
	for _, value := range []any{Kind[None, None]{}, FlowKind[None, None]{}, Member[None]{}} {
		if !reflect.TypeOf(value).Comparable() {
			t.Errorf("%T is not comparable", value)
		}
	}
}

func TestDeclinesAreLoggedOnceAndAreNoFailures(t *testing.T) {
	var logged log
	cfg := WorkerConfig{Logger: logged.logger(), OnFailure: func(_ context.Context, f Failure) { t.Errorf("OnFailure: %v", f.Err) }}
	bubble(t, cfg, func(r *rig) {
		noop.Versioned().Do(r.w, func(context.Context, None) error { return nil })
	}, func(r *rig) {
		r.p.add(50, noop.Name(), func(l *heddlev1.Lease) { l.Args = []byte(`{"Cents":250}`) })
		r.reported(50)
		if lines := logged.lines("waits for newer code"); len(lines) != 1 {
			t.Errorf("got the lines %q, want one", lines)
		}
	})
}

func TestHowADeclineIsReported(t *testing.T) {
	const snoozed, failed = heddlev1.Ending_ENDING_SNOOZED, heddlev1.Ending_ENDING_FAILED
	for _, c := range []struct {
		lease *heddlev1.Lease
		cause error
		want  attempt.End
	}{
		{lease: &heddlev1.Lease{}, want: attempt.End{Ending: snoozed, Delay: time.Minute, Codes: errcode.Declined}},
		{lease: &heddlev1.Lease{}, cause: ErrCancelled, want: attempt.End{Ending: heddlev1.Ending_ENDING_CANCELLED}},
		{lease: &heddlev1.Lease{Flow: true, Attempt: 3}, want: attempt.End{Ending: failed, Delay: 180 * time.Millisecond, Codes: errcode.Declined}},
		{lease: &heddlev1.Lease{Flow: true, Attempt: 1 << 30}, want: attempt.End{Ending: failed, Delay: time.Minute, Codes: errcode.Declined}},
	} {
		a := &attempt.Attempt{Lease: c.lease}
		c.want.Error = a.Decline(&attempt.UnknownError{Problem: "is old"}).Error()
		if got, round := a.EndOf(&attempt.Output{}, c.cause); got != c.want || got.Failed() || round != nil {
			t.Errorf("lease %v: got %+v, want %+v", c.lease, got, c.want)
		}
	}
	ofExpiredChild := &OutcomeError{Outcome: Failed, codes: errcode.SetOf([]string{errcode.Declined, errcode.Timeout})}
	if got := attempt.Classify(ofExpiredChild, nil).Codes; got != errcode.Timeout {
		t.Errorf("the error of another job is passed on with the codes %q", got)
	}
}
