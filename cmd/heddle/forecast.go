package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// readForecast returns the forecast for a batch, or for the workflow if batch is 0. It is nil after any error.
func readForecast(ctx context.Context, e *dial.Engine, workflow string, batch int32) *heddlev1.BatchServiceForecastResponse {
	res, err := e.Batches.Forecast(ctx, connect.NewRequest(&heddlev1.BatchServiceForecastRequest{WorkflowId: workflow, Node: batch}))
	if err != nil {
		return nil
	}
	return res.Msg
}

// timeLeftText says how long the work will take. It is empty if the forecast says nothing.
func timeLeftText(f *heddlev1.BatchServiceForecastResponse) string {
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

// postponedText explains the groups of jobs that are due later, such as the emails of a held campaign.
func postponedText(f *heddlev1.BatchServiceForecastResponse) string {
	var texts []string
	for _, group := range f.GetWaiting() {
		for _, reason := range group.GetReasons() {
			if reason.GetCode() == "time" && hasSideEffects(group.GetKind()) {
				texts = append(texts, fmt.Sprintf("%s of the kind %s (for example, %s)", english.Count(group.GetJobs(), "job"), group.GetKind(), reason.GetText()))
			}
		}
	}
	return strings.Join(texts, "; ")
}

// printHolds prints the resources that hold jobs back, below other results.
func (p *program) printHolds(f *heddlev1.BatchServiceForecastResponse) error {
	g := output.Grid{Columns: []output.Column{{Title: "held back by", Cut: true}, {Title: "jobs"}, {Title: "at least"}, {Title: "why", Cut: true}}}
	for _, h := range f.GetHolds() {
		least := ""
		if h.GetLeast() != nil {
			least = when.Span(h.GetLeast().AsDuration())
		}
		g.Rows = append(g.Rows, []string{h.GetResource(), english.Number(h.GetJobs()), least, h.GetText()})
	}
	return p.printBelow(g)
}
