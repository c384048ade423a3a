package views

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// routeOf returns the number of a route, which may be new.
func routeOf(t testing.TB, s *opened, queue, kind string) (id int32) {
	t.Helper()
	exec(t, s, `INSERT INTO routes (queue, kind) VALUES ($1, $2) ON CONFLICT DO NOTHING`, queue, kind)
	if err := s.main.QueryRow(t.Context(), `SELECT id FROM routes WHERE queue = $1 AND kind = $2`, queue, kind).Scan(&id); err != nil {
		t.Fatal(err)
	}
	return id
}

func TestKinds(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	now := time.Now()
	const ms, day = time.Millisecond, 24 * 60
	add := func(queue, kind string, minutesAgo, attempts, retried int, ran time.Duration) {
		t.Helper()
		route := routeOf(t, s, queue, kind)
		sum := store.MinuteSum{Minute: now.Add(-time.Duration(minutesAgo) * time.Minute), Route: route, Succeeded: int64(attempts - retried), Retried: int64(retried), Times: tables.Times{}}
		for range attempts {
			sum.Times.Add(ran, 2*time.Second)
		}
		if err := s.AddMinutes(ctx, []store.MinuteSum{sum}); err != nil {
			t.Fatal(err)
		}
	}
	add("orders", "invoice", 1, 10, 0, 1500*ms)
	add("orders", "invoice", 1, 10, 0, 1500*ms)
	add("bulk", "invoice", 2, 2, 0, 9000*ms)
	add("orders", "invoice", 30, 99, 0, 700*ms) // in no period
	add("orders", "invoice", 62, 10, 0, 150*ms)
	add("orders", "invoice", day+2, 7, 0, 300*ms)
	add("bulk", "young", 1, 5, 0, 400*ms)
	add("bulk", "young", 12, 5, 0, 100*ms)
	add("orders", "pay", 1, 5, 4, 4*ms) // slower, but by too little
	add("orders", "pay", 62, 5, 0, ms)
	add("bulk", "rare", 1, 1, 0, time.Minute) // slower, but only once
	add("bulk", "rare", 62, 1, 0, ms)
	add("bulk", "stopped", day+2, 50, 0, ms)

	read := func(req *heddlev1.StatsServiceKindsRequest, want ...string) *heddlev1.StatsServiceKindsResponse {
		t.Helper()
		resp, err := s.Kinds(ctx, req)
		var got []string
		for _, k := range resp.GetKinds() {
			got = append(got, k.GetKind())
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%v: %v, %v; want %v", req, got, err, want)
		}
		return resp
	}
	kinds := read(nil, "invoice", "young", "pay", "rare", "stopped").GetKinds()
	invoice := kinds[0]
	for name, c := range map[string][2]float64{
		"attempts": {float64(invoice.GetNow().GetSucceeded()), 22}, "an hour earlier": {float64(invoice.GetHourEarlier().GetSucceeded()), 10},
		"a day earlier": {float64(invoice.GetDayEarlier().GetSucceeded()), 7}, "run p50": {invoice.GetNow().GetRunP50().AsDuration().Seconds(), 1.5},
		"run p95": {invoice.GetNow().GetRunP95().AsDuration().Seconds(), 9}, "wait p50": {invoice.GetNow().GetWaitP50().AsDuration().Seconds(), 2},
		"slower": {invoice.GetSlower(), 10}, "young": {kinds[1].GetSlower(), 4}, "pay": {kinds[2].GetSlower(), 0}, "rare": {kinds[3].GetSlower(), 0},
		"retried": {float64(kinds[2].GetNow().GetRetried()), 4},
	} {
		if c[0] < c[1]*0.93 || c[0] > c[1]*1.07 {
			t.Errorf("%s: %v, want %v", name, c[0], c[1])
		}
	}
	read(&heddlev1.StatsServiceKindsRequest{Search: "YOU"}, "young")
	read(&heddlev1.StatsServiceKindsRequest{Queue: "nobody's"})
	if resp := read(&heddlev1.StatsServiceKindsRequest{Queue: "orders", Limit: 1}, "invoice"); resp.GetMore() != 1 || resp.GetKinds()[0].GetNow().GetSucceeded() != 20 {
		t.Errorf("of one queue: %v", resp)
	}
	if _, err := s.Kinds(ctx, &heddlev1.StatsServiceKindsRequest{Minutes: 61}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("61 minutes: %v", err)
	}
	var longest int
	if err := s.main.QueryRow(ctx, `SELECT max(cardinality(times)) FROM stats_minutely`).Scan(&longest); err != nil || longest != 2 {
		t.Errorf("a row has %d steps, want one of each sort: %v", longest, err)
	}
}
