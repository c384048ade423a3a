package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
)

// asker lets somebody at a terminal answer the questions of a run. They can be answered elsewhere meanwhile.
type asker struct {
	*program
	e *dial.Engine

	in          *bufio.Reader
	pendingRead chan typedLine // gets the line of the read in progress; nil if there is none
	isDisabled  bool           // the input has ended, or the token may not list questions
}

type typedLine struct {
	line string
	err  error
}

// errQuestionClosed says that a question was answered elsewhere, or that its time is over.
var errQuestionClosed = errors.New("the approval is no longer pending")

// askOpenQuestion asks the first question of the run that is open, if there is one.
func (a *asker) askOpenQuestion(ctx context.Context, s snapshot, line *output.Progress) error {
	if !a.canAsk || a.isDisabled || s.counts.GetScheduled() == 0 {
		return nil
	}
	open, err := a.openQuestion(ctx, s.node.workflow)
	if open == nil {
		return err
	}
	line.Clear()
	decision, err := a.ask(ctx, open)
	if err != nil {
		fmt.Fprintln(a.stderr) // nobody has ended the line of the question
		if errors.Is(err, errQuestionClosed) {
			a.sayf("%v", err)
		} else if ctx.Err() != nil {
			return ctx.Err()
		}
		return nil
	}
	return a.repeatUntilAnswered(ctx, func(bool) error {
		res, err := a.e.Approvals.Decide(ctx, connect.NewRequest(&heddlev1.ApprovalServiceDecideRequest{WorkflowId: open.GetWorkflowId(), Node: open.GetNode(), Decision: decision}))
		if connect.CodeOf(err) == connect.CodeFailedPrecondition || err == nil && res.Msg.GetNotTaken() {
			a.sayf("your answer was not accepted: %v", errQuestionClosed)
			return nil
		}
		return err
	})
}

func (a *asker) openQuestion(ctx context.Context, workflow string) (*heddlev1.Approval, error) {
	req := &heddlev1.ApprovalServiceListRequest{PageSize: 500}
	for more := true; more; more = req.GetPageToken() != "" {
		res, err := a.e.Approvals.List(ctx, connect.NewRequest(req))
		if isDenied(err) {
			a.isDisabled = true // This token does not see questions, so the run is followed without asking.
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		for _, open := range res.Msg.GetApprovals() {
			if open.GetWorkflowId() == workflow {
				return open, nil
			}
		}
		req.PageToken = res.Msg.GetNextPageToken()
	}
	return nil, nil
}

func (a *asker) ask(ctx context.Context, open *heddlev1.Approval) (*heddlev1.Decision, error) {
	select {
	case <-a.pendingRead: // this line was typed for an earlier question
		a.pendingRead = nil
	default:
	}
	q := open.GetQuestion()
	at := node{open.GetWorkflowId(), open.GetNode()}
	a.sayf("%s needs approval; answer here, on the admin page, or with: %s", open.GetName(), a.commandLine("approve", a.shortID(at.String())))
	for line := range strings.Lines(q.GetText()) {
		a.sayf("  %s", strings.TrimSpace(line))
	}
	for {
		answer, err := a.prompt(ctx, at, q.GetTitle()+" [yes/no]")
		if err != nil {
			return nil, err
		}
		switch strings.ToLower(answer) {
		case "y", "yes":
			values, err := a.fillIn(ctx, at, q)
			return &heddlev1.Decision{ValuesJson: values}, err
		case "n", "no":
			return &heddlev1.Decision{Reject: "answered no in the terminal"}, nil
		}
		a.sayf("type yes or no, or press Ctrl+C to decide later")
	}
}

// fillIn asks for the fields of a form until each has a value that fits.
func (a *asker) fillIn(ctx context.Context, at node, q *heddlev1.Question) (string, error) {
	values := map[string]string{}
	for i := 0; i < len(q.GetFields()); {
		f := q.GetFields()[i]
		label := cmp.Or(f.GetLabel(), f.GetName())
		if len(f.GetChoices()) > 0 {
			label += " (" + strings.Join(f.GetChoices(), ", ") + ")"
		} else if f.GetType() == heddlev1.FieldType_FIELD_TYPE_YES_NO {
			label += " (yes, no)"
		}
		if f.GetValue() != "" {
			label += " [" + f.GetValue() + "]"
		}
		answer, err := a.prompt(ctx, at, label+":")
		if err != nil {
			return "", err
		}
		values[f.GetName()] = cmp.Or(answer, f.GetValue())
		text, _ := json.Marshal(values)
		var wrong *approval.Fault
		if _, err := approval.Values(&heddlev1.Question{Fields: q.GetFields()[:i+1]}, string(text)); errors.As(err, &wrong) {
			a.sayf("%s: %s", f.GetName(), wrong.Problem)
			continue
		}
		i++
	}
	text, err := json.Marshal(values)
	return string(text), err
}

// prompt returns the next line that is typed, or errQuestionClosed if the question ends first.
func (a *asker) prompt(ctx context.Context, at node, text string) (string, error) {
	fmt.Fprint(a.stderr, output.Plain(text)+" ")
	if a.in == nil {
		a.in = bufio.NewReader(a.program.in)
	}
	if a.pendingRead == nil {
		reading := make(chan typedLine, 1)
		a.pendingRead = reading
		go func() { // if nobody types, this goroutine stays until the program exits
			line, err := a.in.ReadString('\n')
			reading <- typedLine{line, err}
		}()
	}
	for {
		select {
		case t := <-a.pendingRead:
			a.pendingRead, a.isDisabled = nil, t.err != nil
			return strings.TrimSpace(t.line), t.err
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(maxPollInterval):
			res, err := a.e.Jobs.Get(ctx, connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: at.String()}))
			if err == nil && hasEnded(res.Msg.GetJob().GetState()) || connect.CodeOf(err) == connect.CodeNotFound {
				return "", errQuestionClosed
			}
		}
	}
}
