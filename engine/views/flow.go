package views

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound what is shown of a flow.
const (
	// A response has defaultFlowItems calls and as many messages, unless the request asks for another number up to
	// maxFlowItems.
	defaultFlowItems = 100
	maxFlowItems     = 1000
	// maxShownValueBytes bounds each result and message, unless the request asks for only one.
	maxShownValueBytes = 1000
	maxShownErrorBytes = 2000
	maxCallsNamed      = 3 // a sentence about more calls gives only their number
)

// flowLimit checks the number of calls or messages that a request asks for. It returns that
// number, and how many bytes of each value to show.
func flowLimit(field string, asked int32) (rows, maxBytes int32, err error) {
	switch {
	case asked < 0 || asked > maxFlowItems:
		return 0, 0, tables.Invalid("%s is %d, must be 1 to %d", field, asked, maxFlowItems)
	case asked == 1:
		return 1, math.MaxInt32, nil
	}
	return cmp.Or(asked, defaultFlowItems), maxShownValueBytes, nil
}

// Flow returns a flow with its latest calls and messages.
func (v *Views) Flow(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest) (*heddlev1.FlowServiceGetResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.readJobRow(ctx, id)
	if err != nil {
		return nil, err
	}
	if row.Flags&tables.FlagFlow == 0 {
		return nil, fmt.Errorf("%w: job %s is not a flow", model.ErrNotFound, id)
	}
	head, err := v.readDB.ViewFlow(ctx, db.ViewFlowParams{ID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	resp := &heddlev1.FlowServiceGetResponse{
		Stopping:   row.State != tables.StateEnded && row.Flags&(tables.FlagStopping|tables.FlagCancelled) != 0,
		TotalCalls: head.Calls,
		Unreached:  int32(len(head.Unreached)),
		Unread:     head.Unread,
		Published:  head.Published != nil,
		State:      head.Published,
		Args:       head.Args,
		FirstRun:   head.Origin,
		NextRun:    head.ContinuedBy,
	}
	resp.Job, err = v.jobFromRow(ctx, row, now)
	if err != nil {
		return nil, err
	}
	if err := v.showTroubles(ctx, resp.Job); err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	if row.State == tables.StateBlocked && row.Flags&tables.FlagParked != 0 {
		wait, err := v.readFlowWait(ctx, row, now)
		if err != nil {
			return nil, fmt.Errorf("flow %s: %w", id, err)
		}
		resp.Waiting = wait.text
		resp.Signals = wait.signals
	}
	if err := v.showFlowCalls(ctx, id, req, row.Flags, head.Unreached, resp, now); err != nil {
		return nil, err
	}
	if err := v.showFlowMessages(ctx, id, req, head.Passed, resp); err != nil {
		return nil, err
	}
	resp.UnreadSignals, err = v.readUnreadSignals(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.showWorkflowsAndKeys(ctx, []jobRow{*row}, []*heddlev1.Job{resp.Job}); err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	resp.LastRun = resp.Job.GetLiveRun()
	resp.PreviousRun, err = v.previousRun(ctx, id.Workflow, resp.FirstRun)
	if err != nil {
		return nil, fmt.Errorf("run before flow %s: %w", id, err)
	}
	if row.State != tables.StateEnded && row.Batch >= 0 {
		resp.InnerFlows, err = v.innerFlows(ctx, id, []byte{})
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// previousRun returns the run that Again has continued with this one, or "". firstRun is "" for the first run itself.
func (v *Views) previousRun(ctx context.Context, id uid.Workflow, firstRun string) (string, error) {
	if firstRun == "" {
		return "", nil
	}
	first, err := tables.ParseWorkflowID(firstRun)
	if err != nil {
		return "", err
	}
	before, err := v.readDB.PreviousRun(ctx, db.PreviousRunParams{ID: id, FirstRun: first})
	if err != nil || len(before) == 0 {
		return "", err
	}
	return before[0].String(), nil
}

func shortError(text string) string {
	return textcut.Prefix(text, maxShownErrorBytes)
}
