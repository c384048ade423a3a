package views

import (
	"context"
	"encoding/base64"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// What no list can mean is refused with the name of the field; nothing of it is
// an error of the database.
func TestReadsRefuseNonsense(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	id := campaign(t, s)
	jobs := func(m *heddlev1.JobFilter) func() error {
		return func() error { _, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{Filter: m}); return err }
	}
	const zero = "a\x00b"
	bad := &timestamppb.Timestamp{Seconds: math.MaxInt64}
	odd := &timestamppb.Timestamp{Nanos: -1}
	short := base64.RawURLEncoding.EncodeToString([]byte("short"))
	early := paging.EndToken(paging.EndKey{At: time.Unix(-1, 0)})
	for name, c := range map[string]struct {
		read func() error
		want string
	}{
		"name": {jobs(&heddlev1.JobFilter{Name: new(zero)}), "filter.name"}, "tag": {jobs(&heddlev1.JobFilter{Tag: new(zero)}), "filter.tag"},
		"kind": {jobs(&heddlev1.JobFilter{Kind: new(zero)}), "filter.kind"}, "queue": {jobs(&heddlev1.JobFilter{Queue: new(zero)}), "filter.queue"},
		"error":       {jobs(&heddlev1.JobFilter{Error: new(zero)}), "filter.error"},
		"error group": {jobs(&heddlev1.JobFilter{ErrorGroup: new(zero)}), "filter.error_group"},
		"long error":  {jobs(&heddlev1.JobFilter{Error: new(strings.Repeat("x ", 5_000))}), "filter.error"},
		"not UTF-8":   {jobs(&heddlev1.JobFilter{Name: new("\xff")}), "filter.name"},
		"workflow":    {jobs(&heddlev1.JobFilter{WorkflowId: new("x")}), "workflow id"},
		"from":        {jobs(&heddlev1.JobFilter{From: bad}), "filter.from"},
		"to":          {jobs(&heddlev1.JobFilter{To: odd}), "filter.to"},
		"batch":       {jobs(&heddlev1.JobFilter{Batch: proto.Int32(3)}), "filter.batch"},
		"top kind":    {func() error { _, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{Kind: new(zero)}); return err }, "kind"},
		"jobs' token": {func() error { _, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{PageToken: short}); return err }, "page_token"},
		"no base64":   {func() error { _, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{PageToken: "%%"}); return err }, "page_token"},
		"jobs' size": {func() error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{PageSize: math.MaxInt32})
			return err
		}, "page_size"},
		"negative size": {func() error { _, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{PageSize: -1}); return err }, "page_size"},
		"token of ends": {func() error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{States: []heddlev1.State{heddlev1.State_STATE_FAILED}, PageToken: early})
			return err
		}, "page_token"},
		"workflows' name":  {func() error { _, err := s.Workflows(ctx, &heddlev1.ListRequest{Name: zero}); return err }, "name"},
		"workflows' token": {func() error { _, err := s.Workflows(ctx, &heddlev1.ListRequest{PageToken: early}); return err }, "page_token"},
		"batches' name":    {func() error { _, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{Name: zero}); return err }, "name"},
		"batches' token": {func() error {
			_, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{PageToken: short})
			return err
		}, "page_token"},
		"batches' workflow": {func() error { _, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{WorkflowId: "x"}); return err },
			"workflow id"},
		"failures' kind": {func() error { _, err := s.Failures(ctx, &heddlev1.StatsServiceFailuresRequest{Kind: zero}); return err }, "kind"},
		"history's queue": {func() error { _, err := s.History(ctx, &heddlev1.StatsServiceHistoryRequest{Queue: zero}); return err },
			"queue"},
		"history's from": {func() error { _, err := s.History(ctx, &heddlev1.StatsServiceHistoryRequest{From: bad}); return err }, "from"},
		"history's to":   {func() error { _, err := s.History(ctx, &heddlev1.StatsServiceHistoryRequest{To: odd}); return err }, "to"},
		"groups' by":     {func() error { _, err := s.JobGroups(ctx, &heddlev1.JobServiceGroupsRequest{By: "x"}); return err }, "by"},
		"nodes' token": {func() error {
			_, err := s.Nodes(ctx, id, AllNodes, &heddlev1.NodesRequest{PageToken: paging.Token(paging.Key{ID: newID()})}, nil)
			return err
		}, "page_token"},
		"members' token": {func() error {
			_, err := s.Members(ctx, id, &heddlev1.MembersRequest{PageToken: paging.Token(paging.Key{ID: newID()})})
			return err
		}, "page_token"},
		"members' group": {func() error { _, err := s.Members(ctx, id, &heddlev1.MembersRequest{Group: math.MaxInt32}); return err }, "group"},
		"events' token":  {func() error { _, err := s.Events(ctx, id, &heddlev1.EventsRequest{PageToken: short}); return err }, "page_token"},
		"operations' token": {func() error {
			_, err := s.Operations(ctx, &heddlev1.OperationServiceListRequest{PageToken: short})
			return err
		},
			"page_token"},
		"operation's filter": {func() error {
			_, err := s.count(ctx, actRetry, filterOf(&heddlev1.JobFilter{Name: new(zero)}))
			return err
		}, "filter.name"},
	} {
		if err := c.read(); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want invalid %s", name, err, c.want)
		}
	}
	for name, read := range map[string]func() error{
		"path with a zero byte": func() error { _, _, err := s.Resolve(ctx, id, dag.Root, zero); return err },
		"path that is long":     func() error { _, _, err := s.Resolve(ctx, id, dag.Root, strings.Repeat("a/", 10_000)); return err },
		"negative batch":        func() error { _, err := s.Batch(ctx, id, -1); return err },
		"negative node":         func() error { _, err := s.Lineage(ctx, id, &heddlev1.LineageRequest{Node: math.MinInt32}); return err },
		"batch that is a job":   func() error { _, err := s.Batch(ctx, id, 1); return err },
	} {
		if err := read(); !errors.Is(err, model.ErrNotFound) && !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	// Times beyond what ids can hold are times all the same.
	for _, m := range []*heddlev1.JobFilter{
		{From: timestamppb.New(time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC))}, {To: timestamppb.New(time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC))},
		{From: timestamppb.New(time.Now()), To: timestamppb.New(time.Now().Add(-time.Hour))},
	} {
		if resp, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{Filter: m}); err != nil || len(resp.GetJobs()) != 0 || resp.GetNextPageToken() != "" {
			t.Errorf("%v: %v, %v", m, resp, err)
		}
	}
	wide := &heddlev1.JobFilter{From: timestamppb.New(time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC)), To: timestamppb.New(time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC))}
	if resp, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{Filter: wide}); err != nil || len(resp.GetJobs()) != 5 {
		t.Errorf("at any time: %v, %v", resp, err)
	}
}
