package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/test/harness"
)

func TestFindIds(t *testing.T) {
	_, c := harness.NewEngine(t, nil)
	find := func(prefix string, limit int32) ([]string, error) {
		res, err := c.FindIds(t.Context(), connect.NewRequest(&heddlev1.FindIdsRequest{Prefix: prefix, Limit: limit}))
		if err != nil {
			return nil, err
		}
		return res.Msg.GetIds(), nil
	}

	// Three ids of one moment, and one of a later one. Two jobs have ended.
	head := uid.First(time.Now().Add(-10 * time.Minute)).String()[:8]
	id := func(moment, rest string) string { return head + "-" + moment + "-7000-8000-0000000000" + rest }
	graph := Graph(Batch("emails"), &heddlev1.NodeSpec{Name: "letter", In: "emails", Node: Job("letter", "k").Node}, Job("1st", "k"))
	for i, sub := range []*heddlev1.Submission{Lone("quick", "", nil), graph, Lone("k", "", nil), Lone("quick", "", nil)} {
		sub.Id = id([]string{"1f0e", "1f0e", "1f0e", "2000"}[i], fmt.Sprintf("%02x", i))
		c.Put(sub)
	}
	w := c.Work(2, map[string]Handler{"quick": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }})
	c.WantThrough(id("1f0e", "00"), heddlev1.State_STATE_SUCCEEDED)
	c.WantThrough(id("2000", "03"), heddlev1.State_STATE_SUCCEEDED)
	w.Stop()

	for _, q := range []struct {
		prefix string
		limit  int32
		want   []string
	}{
		{head + "-1f0e", 0, []string{id("1f0e", "02"), id("1f0e", "01"), id("1f0e", "00")}},
		{strings.ToUpper(head) + "1f0e", 2, []string{id("1f0e", "02"), id("1f0e", "01")}},
		{head, 0, []string{id("2000", "03"), id("1f0e", "02"), id("1f0e", "01"), id("1f0e", "00")}},
		{head + "-2", 0, []string{id("2000", "03")}},
		{id("1f0e", "01"), 0, []string{id("1f0e", "01")}},
		{id("1f0e", "04"), 0, nil},
		{id("1f0e", "01") + "/emails/letter", 0, []string{id("1f0e", "01") + "/2"}},
		{id("1f0e", "01") + "/emails", 0, []string{id("1f0e", "01") + "/1"}},
		{id("1f0e", "01") + "/1st", 0, []string{id("1f0e", "01") + "/3"}},
		{head + "-2/1", 0, []string{id("2000", "03") + "/1"}},
		{head + "-1f0e/emails", 2, []string{id("1f0e", "02"), id("1f0e", "01")}},
	} {
		if got, err := find(q.prefix, q.limit); err != nil || !slices.Equal(got, q.want) {
			t.Errorf("%s: %v, %v; want %v", q.prefix, got, err, q.want)
		}
	}
	for _, q := range []struct {
		prefix string
		limit  int32
		code   connect.Code
		says   string
	}{
		{"01a", 0, connect.CodeInvalidArgument, `"01a" is not an ID prefix`},
		{head, 101, connect.CodeInvalidArgument, "limit"},
		{id("1f0e", "01") + "/emails/lettre", 0, connect.CodeNotFound, "emails/lettre"},
	} {
		if _, err := find(q.prefix, q.limit); connect.CodeOf(err) != q.code || !strings.Contains(err.Error(), q.says) {
			t.Errorf("%s: %v", q.prefix, err)
		}
	}
}
