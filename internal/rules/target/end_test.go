package target

import (
	"reflect"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

var orders = &heddlev1.Target{Unique: "orders"}

func TestWhenASearchGivesUp(t *testing.T) {
	lost := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		search Search
		want   End
	}{
		"within the grace":     {Search{Sought: Grace - 1}, End{}},
		"after the grace":      {Search{Sought: Grace}, failure(Missing(orders))},
		"with its own limit":   {Search{Sought: time.Hour, HasLimit: true}, End{}},
		"a period to come":     {Search{Sought: time.Hour, HasEarlierRun: true, IsScheduled: true}, End{}},
		"a paused schedule":    {Search{Sought: Grace, HasEarlierRun: true}, failure(OfEarlierPeriod(orders))},
		"a lost period":        {Search{HasLimit: true, LostTime: lost}, failure(OfLostPeriod(orders, lost))},
		"a run that is erased": {Search{HasLimit: true, WasFound: true}, failure(Deleted(orders))},
	} {
		if got := c.search.End(orders); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestWhatAWaitTakesOver(t *testing.T) {
	const (
		succeeded = heddlev1.Outcome_OUTCOME_SUCCEEDED
		failed    = heddlev1.Outcome_OUTCOME_FAILED
		cancelled = heddlev1.Outcome_OUTCOME_CANCELLED
		skipped   = heddlev1.Outcome_OUTCOME_SKIPPED
	)
	result := End{Outcome: succeeded, Result: []byte("1")}
	timeout := End{Outcome: failed, Error: "too slow", ErrorCodes: errcode.Timeout}
	for name, c := range map[string]struct {
		found Found
		want  End
	}{
		"an open target":           {Found{}, End{}},
		"its own run":              {Found{IsOwnRun: true}, failure(OwnRun)},
		"no such node":             {Found{LacksNode: true}, failure(NoSuchNode(orders))},
		"a success":                {Found{Outcome: succeeded, Job: result, MayBeRetried: true}, result},
		"a failure":                {Found{Outcome: failed, Job: timeout}, timeout},
		"a failure during a retry": {Found{Outcome: failed, Job: timeout, MayBeRetried: true}, End{}},
		"a failure without a text": {Found{Outcome: failed, Job: End{Outcome: failed}}, failure(Unsuccessful(orders, failed))},
		"a cancel after a failure": {Found{Outcome: cancelled, Job: timeout}, End{Outcome: cancelled, Error: Unsuccessful(orders, cancelled)}},
		"a skipped target":         {Found{Outcome: skipped}, End{Outcome: cancelled, Error: Unsuccessful(orders, skipped)}},
	} {
		if got := c.found.End(orders); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
