package heddle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Approval is a request for a human decision, such as whether to send a campaign. The admin page shows it under
// "Approvals".
//
//	ask := heddle.Approval{Title: "Send to 50,000 people?"}
//	ok := wf.Add(ask.Wait(24*time.Hour, heddle.JobOptions{Name: "ok"})).After(preview)
//	wf.Add(Send.Job(campaign)).After(ok)
//	wf.Add(Tell.Job(campaign)).After(ok.On(heddle.Failed)) // somebody said no, or nobody decided
type Approval struct {
	// Title is the question, in at most 200 bytes.
	Title string
	// Text gives the approver background information, as plain text.
	Text string
	// Form lists the fields that the approver fills in when approving.
	Form []Field
}

// Field is an input field in the form of an [Approval].
type Field struct {
	// Name is the key in [Decision.Values].
	Name string
	// Label is the text shown beside the field. If empty, Name is used.
	Label string
	Type  FieldType
	// Choices, if set, are the values that the approver can choose from.
	Choices []string
	// Required makes the field mandatory. A required yes/no field must be answered with yes.
	Required bool
	// Value is the initial value of the field.
	Value string
}

// FieldType is the input type of a [Field].
type FieldType int

const (
	// FieldText is a single line of text. Its value is a string.
	FieldText FieldType = iota
	// FieldLines is multi-line text. Its value is a string.
	FieldLines
	// FieldNumber is a float64.
	FieldNumber
	// FieldYesNo is a bool.
	FieldYesNo
)

// Decision is the result of an approval: who approved, and the values that they entered.
type Decision struct {
	By     string         `json:"by"`
	At     time.Time      `json:"at"`
	Note   string         `json:"note,omitempty"`
	Values map[string]any `json:"values,omitempty"`
}

// Wait returns a node that waits for a decision without occupying a worker. If the request is approved, the node
// succeeds with the [Decision] as its result. If it is rejected, or nobody decides within limit, the node fails. A
// limit of 0 means no timeout. Name is the only option allowed.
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

// DecisionOf returns the decision of an approval node in the running job's workflow. It works only inside a handler.
// See [Kind.Result] for how path is resolved and which errors are returned.
func DecisionOf(ctx context.Context, path string) (Decision, error) {
	var d Decision
	err := readResult(ctx, handlerSource(ctx), path, nil, &d)
	return d, err
}

// Decision returns the decision of the approval node at path. Unlike [DecisionOf], it also works outside a handler.
func (r *Run) Decision(ctx context.Context, path string) (Decision, error) {
	var d Decision
	err := readResult(ctx, runMethodSource{r}, path, nil, &d)
	return d, err
}

// Approve approves the request at path. The Note and Values of d are optional. Set d.By if your program relays a
// decision that a person made in another system. Like [Signal.Send], Approve is safe to repeat. To reject the request,
// use [Run.Reject].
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

// ApprovalLink returns a single-use link that lets a person without an account answer the approval at path. The by
// argument names that person, and is recorded with the decision, as is the token that created the link. Anyone who has
// the link can use it, so send it to only one person.
//
// The engines must have PublicURL set. A token with the worker role can create links only for the workflows of its own
// jobs.
func (r *Run) ApprovalLink(ctx context.Context, path, by string) (string, error) {
	if by == "" {
		return "", invalid(errors.New("by: empty; name the person who will receive the link"))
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
