//go:build slow

package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

func ask(title string, fields ...*heddlev1.Field) *heddlev1.WaitSpec {
	return &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: title, Text: strings.Repeat("Long. ", 300), Fields: fields}}
}

// The list has the most urgent question first, and every one once.
func TestApprovalList(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	var nodes []*heddlev1.NodeSpec
	for i, name := range []string{"c", "b", "a", "never", "late"} {
		w := ask(name)
		switch name {
		case "never":
		case "late":
			w.For = durationpb.New(time.Millisecond)
		default:
			w.For = durationpb.New(time.Duration(10-i) * time.Hour)
		}
		nodes = append(nodes, waitNode(name, w))
	}
	id := c.Put(enginetest.Graph(nodes...))[0]
	if r := c.Want(id, "late", heddlev1.State_STATE_FAILED); r.GetError() != "nobody decided in time" {
		t.Errorf("late: %v", r)
	}
	var got []string
	for token := ""; ; {
		res, err := c.Approvals.List(t.Context(), connect.NewRequest(&heddlev1.ApprovalServiceListRequest{PageSize: 2, PageToken: token}))
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range res.Msg.GetApprovals() {
			got = append(got, a.GetQuestion().GetTitle())
			if (a.GetUntil() == nil) != (a.GetName() == "never") {
				t.Errorf("%s until %v", a.GetName(), a.GetUntil())
			}
		}
		token = res.Msg.GetNextPageToken()
		if token == "" {
			break
		}
	}
	if want := []string{"a", "b", "c", "never"}; !slices.Equal(got, want) {
		t.Errorf("list: %v, want %v", got, want)
	}
	totals, err := e.views.Totals(t.Context())
	if err != nil || totals.GetApprovals().GetN() != 4 {
		t.Errorf("total: %v, %v", totals.GetApprovals(), err)
	}
}

// waitNode is a node that waits.
func waitNode(name string, w *heddlev1.WaitSpec, after ...*heddlev1.ParentRef) *heddlev1.NodeSpec {
	return &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Wait{Wait: w}, After: after}
}
