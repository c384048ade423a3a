package heddle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/approval"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Approval is a question to people, such as whether to send a campaign. The admin page
// shows it under "Approvals".
//
//	ask := heddle.Approval{Title: "Send to 50,000 people?"}
//	ok := wf.Add(ask.Wait(24*time.Hour, heddle.JobOptions{Name: "ok"})).After(preview)
//	wf.Add(Send.Job(campaign)).After(ok)
//	wf.Add(Tell.Job(campaign)).After(ok.On(heddle.Failed)) // somebody said no, or nobody decided
type Approval struct {
	// Title is the question, in at most 200 bytes.
	Title string
	// Text is what people should know, as plain text.
	Text string
	// Form is what they fill in if they say yes.
	Form []Field
}

// Field is a place in the form of an [Approval].
type Field struct {
	// Name is the key in [Decision.Values].
	Name string
	// Label is what people read. Default: Name.
	Label string
	Type  FieldType
	// Choices, if set, are the texts to choose from.
	Choices []string
	// Required fields must be filled in; to one with a yes or no, the answer must be yes.
	Required bool
	// Value is filled in at first.
	Value string
}

// FieldType is the type of what people fill in.
type FieldType int

const (
	// FieldText is a line of text, a string.
	FieldText FieldType = iota
	// FieldLines is a longer text, a string.
	FieldLines
	// FieldNumber is a float64.
	FieldNumber
	// FieldYesNo is a bool.
	FieldYesNo
)

// Decision is the result of an approval: who said yes, and what they filled in.
type Decision struct {
	By     string         `json:"by"`
	At     time.Time      `json:"at"`
	Note   string         `json:"note,omitempty"`
	Values map[string]any `json:"values,omitempty"`
}

// Wait returns a node that waits for somebody's decision and needs no worker. A yes makes
// it succeed, and its result is the [Decision]. A no makes it fail, and so does the end of
// the limit; 0 waits for ever. Of the options, only a Name is allowed.
func (a Approval) Wait(limit time.Duration, opts ...JobOptions) Job {
	q := &heddlev1.Question{Title: a.Title, Text: a.Text}
	for _, f := range a.Form {
		q.Fields = append(q.Fields, &heddlev1.Field{
			Name: f.Name, Label: f.Label, Type: heddlev1.FieldType(f.Type), Choices: f.Choices, Required: f.Required, Value: f.Value,
		})
	}
	w := &heddlev1.WaitSpec{Question: q}
	if limit > 0 && limit < Forever {
		w.For = durationpb.New(limit)
	}
	_, err := approval.Encode(q)
	if err != nil {
		err = fmt.Errorf("approval: %w", err)
	}
	if limit < 0 {
		err = fmt.Errorf("approval %q: limit %v: must not be negative", a.Title, limit)
	}
	return waitJob("approval", w, err, opts)
}

// DecisionOf returns what was decided at a node of the same workflow. It works only inside
// a handler; path and errors are those of [Kind.Result].
func DecisionOf(ctx context.Context, path string) (Decision, error) {
	var d Decision
	err := readResult(ctx, handlerSource(ctx), path, nil, &d)
	return d, err
}

// Decision returns what was decided at a node. It works anywhere.
func (r *Run) Decision(ctx context.Context, path string) (Decision, error) {
	var d Decision
	err := readResult(ctx, r, path, nil, &d)
	return d, err
}

// Approve says yes to the question at the path, with a Note and Values if you like. Set By
// if your program passes on what somebody has decided elsewhere. [Run.Reject] says no.
// Approve can be repeated, as [Signal.Send].
func (r *Run) Approve(ctx context.Context, path string, d Decision) error {
	m := &heddlev1.Decision{By: d.By, Note: d.Note}
	if len(d.Values) > 0 {
		values, err := json.Marshal(d.Values)
		if err != nil {
			return invalid(fmt.Errorf("values: %w", err))
		}
		m.ValuesJson = string(values)
	}
	return r.endWait(ctx, "approve", path, heddlev1.State_STATE_SUCCEEDED, func(ctx context.Context, e *rpc.Engine) (waitResponse, error) {
		res, err := rpc.API(e).Approvals.Decide(ctx, connect.NewRequest(&heddlev1.ApprovalServiceDecideRequest{WorkflowId: r.id, Path: path, Decision: m}))
		if err != nil {
			return nil, err
		}
		return res.Msg, nil
	})
}

// ApprovalLink returns a link by which somebody without an account can decide about the
// approval at the path, once. The record then names by, and the token that made the link.
// Send it to one person: whoever has the link can use it. It needs the engines' setting
// PublicURL. A token with the role worker can make links only for the workflows of its jobs.
func (r *Run) ApprovalLink(ctx context.Context, path, by string) (string, error) {
	if by == "" {
		return "", invalid(errors.New("by: empty; say for whom the link is"))
	}
	var link string
	err := r.callForPaths(ctx, "link to", rpc.Repeatable, []string{path}, func(ctx context.Context, e *rpc.Engine, _ string) error {
		res, err := rpc.API(e).Approvals.Link(ctx, connect.NewRequest(&heddlev1.ApprovalServiceLinkRequest{WorkflowId: r.id, Path: path, By: by}))
		if err == nil {
			link = res.Msg.GetUrl()
		}
		return err
	})
	return link, err
}
