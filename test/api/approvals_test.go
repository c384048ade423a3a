package api

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

func ask(title string, fields ...*heddlev1.Field) *heddlev1.WaitSpec {
	return &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: title, Text: strings.Repeat("Long. ", 300), Fields: fields}}
}

func decide(t *testing.T, c *enginetest.Client, id, path string, d *heddlev1.Decision) (*heddlev1.ApprovalServiceDecideResponse, error) {
	res, err := c.Approvals.Decide(t.Context(), connect.NewRequest(&heddlev1.ApprovalServiceDecideRequest{WorkflowId: id, Path: path, Decision: d}))
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// Somebody fills in the form and says yes. What they wrote is the node's result, and the
// first answer counts.
func TestApprove(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	people := &heddlev1.Field{Name: "people", Type: heddlev1.FieldType_FIELD_TYPE_NUMBER, Required: true}
	id := c.Put(enginetest.Graph(waitNode("ok", ask("Send it?", people))))[0]

	for values, want := range map[string]string{
		"": "is empty", `{"people": "many"}`: `"many" is not a number`, `{"people": 5, "animals": 3}`: `no field "animals"`, `[5]`: "not a JSON object",
	} {
		if _, err := decide(t, c, id, "ok", &heddlev1.Decision{ValuesJson: values}); connect.CodeOf(err) != connect.CodeInvalidArgument || !strings.Contains(err.Error(), want) {
			t.Errorf("values %s: %v, want %q", values, err, want)
		}
	}
	if _, err := c.Signal(t.Context(), connect.NewRequest(&heddlev1.SignalRequest{WorkflowId: id, Path: "ok", ValueJson: "true"})); connect.CodeOf(err) != connect.CodeFailedPrecondition {
		t.Errorf("a signal: %v", err)
	}
	for _, people := range []string{"500", "500"} {
		if a, err := decide(t, c, id, "ok", &heddlev1.Decision{By: "ada", Note: "as agreed", ValuesJson: `{"people": "` + people + `"}`}); err != nil || a.GetState() != heddlev1.State_STATE_SUCCEEDED {
			t.Errorf("%s people: %v, %v", people, a, err)
		}
	}
	if _, err := decide(t, c, id, "ok", &heddlev1.Decision{ValuesJson: `{"people": 700}`}); connect.CodeOf(err) != connect.CodeFailedPrecondition {
		t.Errorf("other values after the end: %v", err)
	}
	var got approval.Decision
	if err := json.Unmarshal(c.Want(id, "ok", heddlev1.State_STATE_SUCCEEDED).GetResult(), &got); err != nil {
		t.Fatal(err)
	}
	if got.By != "ada" || got.Note != "as agreed" || got.Values["people"] != 500. || time.Since(got.At) > time.Minute {
		t.Errorf("decision: %+v", got)
	}
	c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
}

// Somebody without an account says no by a link, which works once.
func TestApprovalLink(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, func(c *engine.Config) { c.PublicURL = "https://heddle.example.com/admin/" })
	id := c.Put(enginetest.Graph(waitNode("ok", ask("Send it?"))))[0]
	link := func() string {
		res, err := c.Approvals.Link(t.Context(), connect.NewRequest(&heddlev1.ApprovalServiceLinkRequest{WorkflowId: id, Path: "ok", By: "grace"}))
		if err != nil {
			t.Fatal(err)
		}
		secret, ok := strings.CutPrefix(res.Msg.GetUrl(), "https://heddle.example.com/admin/answer/")
		if !ok {
			t.Fatalf("link: %s", res.Msg.GetUrl())
		}
		return secret
	}
	open := func(secret string) *heddlev1.ApprovalServiceOpenResponse {
		res, err := c.Approvals.Open(t.Context(), connect.NewRequest(&heddlev1.ApprovalServiceOpenRequest{Link: secret}))
		if err != nil {
			t.Fatal(err)
		}
		return res.Msg
	}
	answer := func(secret string, d *heddlev1.Decision) (heddlev1.State, error) {
		res, err := c.Approvals.Answer(t.Context(), connect.NewRequest(&heddlev1.ApprovalServiceAnswerRequest{Link: secret, Decision: d}))
		if err != nil {
			return 0, err
		}
		return res.Msg.GetState(), nil
	}

	first, second := link(), link()
	for range 2 { // mail readers open it, too
		if q := open(first); q.GetQuestion().GetTitle() != "Send it?" || q.GetBy() != "grace" || q.GetState() != 0 || q.GetUntil() != nil {
			t.Errorf("question: %v", q)
		}
	}
	if state, err := answer(first, &heddlev1.Decision{Reject: "too many people"}); err != nil || state != heddlev1.State_STATE_FAILED {
		t.Errorf("no: %v, %v", state, err)
	}
	const why = "rejected by grace: too many people"
	if r := c.Want(id, "ok", heddlev1.State_STATE_FAILED); r.GetError() != why {
		t.Errorf("error: %q", r.GetError())
	}
	if q := open(first); q.GetState() != heddlev1.State_STATE_FAILED || q.GetError() != why {
		t.Errorf("after the answer: %v", q)
	}
	if state, err := answer(second, &heddlev1.Decision{}); err != nil || state != heddlev1.State_STATE_FAILED {
		t.Errorf("a late yes: %v, %v", state, err)
	}

	// The question is asked again: no link from before the answer counts.
	if _, err := c.Retry(t.Context(), connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: id, Path: "ok"})); err != nil {
		t.Fatal(err)
	}
	wantGone := func(secret string) {
		t.Helper()
		if state, err := answer(secret, &heddlev1.Decision{}); connect.CodeOf(err) != connect.CodeNotFound {
			t.Fatalf("a link from before the answer: %v, %v", state, err)
		}
	}
	wantGone(first)
	wantGone(second)
	askAgain := func() {
		t.Helper()
		if _, err := c.Retry(t.Context(), connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: id, Path: "ok", Downstream: true})); err != nil {
			t.Fatal(err)
		}
	}
	for _, withoutLink := range []*heddlev1.Decision{{Reject: "wrong price"}, {}} {
		old := link()
		if _, err := decide(t, c, id, "ok", withoutLink); err != nil {
			t.Fatal(err)
		}
		askAgain()
		wantGone(old)
	}

	// A question that nobody has answered keeps its links.
	unanswered := link()
	if _, err := c.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: id, Path: "ok"})); err != nil {
		t.Fatal(err)
	}
	askAgain()
	if state, err := answer(unanswered, &heddlev1.Decision{}); err != nil || state != heddlev1.State_STATE_SUCCEEDED {
		t.Errorf("yes: %v, %v", state, err)
	}
	if _, err := answer("another", &heddlev1.Decision{}); connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("an unknown link: %v", err)
	}
}
