package main

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// forecast returns that of a batch, 0 being the workflow; nil if there is none, as from an engine of an earlier release.
func forecast(ctx context.Context, e *dial.Engine, workflow string, batch int32) *heddlev1.BatchServiceForecastResponse {
	res, err := e.Batches.Forecast(ctx, connect.NewRequest(&heddlev1.BatchServiceForecastRequest{WorkflowId: workflow, Node: batch}))
	if err != nil {
		return nil
	}
	return res.Msg
}

// timeLeft words a forecast; empty if it says nothing.
func timeLeft(f *heddlev1.BatchServiceForecastResponse) string {
	least := f.GetLeast().AsDuration()
	switch {
	case f.GetMost() != nil && least < time.Second:
		return "under " + when.Span(f.GetMost().AsDuration())
	case f.GetMost() != nil:
		return when.Span(least) + " to " + when.Span(f.GetMost().AsDuration())
	case least >= time.Second:
		return "at least " + when.Span(least) + "; " + f.GetUnknown()
	case f.GetUnknown() != "":
		return "not known; " + f.GetUnknown()
	}
	return ""
}

// holds prints the resources that hold jobs back, below other results.
func (p *program) holds(f *heddlev1.BatchServiceForecastResponse) error {
	g := output.Grid{Columns: []output.Column{{Title: "held back by", Cut: true}, {Title: "jobs"}, {Title: "at least"}, {Title: "why", Cut: true}}}
	for _, h := range f.GetHolds() {
		least := ""
		if h.GetLeast() != nil {
			least = when.Span(h.GetLeast().AsDuration())
		}
		g.Rows = append(g.Rows, []string{h.GetResource(), when.Number(h.GetJobs()), least, h.GetText()})
	}
	return p.below(g)
}

// byWhom says who has cancelled something, and why.
func byWhom(author, note string) string {
	if note != "" {
		return author + ": " + note
	}
	return author
}

// cancelOf says who has cancelled a job; empty if it is not cancelled. A cancel with force comes before later ones.
func cancelOf(j *heddlev1.Job) (text string) {
	if j.GetState() != heddlev1.State_STATE_CANCELLED {
		return ""
	}
	for _, e := range j.GetActions() { // the latest first
		switch {
		case e.GetWhat() == "force cancel":
			return byWhom(e.GetAuthor(), e.GetNote()) + withForce(true)
		case e.GetWhat() == "cancel" && text == "":
			text = byWhom(e.GetAuthor(), e.GetNote())
		case e.GetWhat() == "retry" && text != "":
			return text
		}
	}
	return text
}

// withForce is what follows the author of a cancel.
func withForce(forced bool) string {
	if forced {
		return " (with force, which skips cleanup jobs and undo functions)"
	}
	return ""
}
