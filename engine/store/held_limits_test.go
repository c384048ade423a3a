package store

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestWhichWaitsAReleaseMakesDue(t *testing.T) {
	t.Parallel()
	const since, now = 100, 200
	receive := func(dueUs int64) *heddlev1.Call {
		return &heddlev1.Call{Type: heddlev1.CallType_CALL_TYPE_RECEIVE, DueUs: dueUs}
	}
	sleep := func(dueUs int64) *heddlev1.Call {
		return &heddlev1.Call{Type: heddlev1.CallType_CALL_TYPE_SLEEP, DueUs: dueUs}
	}
	first := func(events ...string) *heddlev1.Call {
		return &heddlev1.Call{Type: heddlev1.CallType_CALL_TYPE_FIRST, DueUs: 150, Events: events}
	}
	ended := receive(150)
	ended.Outcome = heddlev1.Outcome_OUTCOME_SUCCEEDED
	for name, c := range map[string]struct {
		calls []*heddlev1.Call
		want  []int64
	}{
		"overdue":                      {[]*heddlev1.Call{receive(150)}, []int64{now}},
		"over before the backup":       {[]*heddlev1.Call{receive(50)}, []int64{50}},
		"not over yet":                 {[]*heddlev1.Call{receive(250)}, []int64{250}},
		"a sleep after an ended wait":  {[]*heddlev1.Call{ended, sleep(160)}, []int64{150, 160}},
		"a sleep that races a receive": {[]*heddlev1.Call{receive(0), sleep(150)}, []int64{0, now}},
		"times keep their order":       {[]*heddlev1.Call{receive(170), sleep(150)}, []int64{now + 1, now}},
		"First of times":               {[]*heddlev1.Call{first("time:1", "time:2")}, []int64{150}},
		"First with a call":            {[]*heddlev1.Call{first("time:1", "call:ok")}, []int64{now}},
	} {
		var rows []db.ReleaseHeldLimitsRow
		var got []int64
		for place, call := range c.calls {
			body, err := proto.Marshal(call)
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, db.ReleaseHeldLimitsRow{
				Since: tables.TimeParam(time.UnixMicro(since)), Now: tables.TimeParam(time.UnixMicro(now)), Place: int32(place), Body: body,
			})
			got = append(got, call.GetDueUs())
		}
		changed, err := makeOverdueWaitsDue(rows)
		if err != nil {
			t.Fatal(err)
		}
		for i, body := range changed.Bodies {
			call, err := tables.DecodeCall(body, nil)
			if err != nil {
				t.Fatal(err)
			}
			got[changed.Places[i]] = call.GetDueUs()
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the calls are due at %v, want %v", name, got, c.want)
		}
	}
}
