package views

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// flowWait is what a parked flow waits for.
type flowWait struct {
	text    string              // a sentence for people
	nodes   []int32             // the children that it waits for
	signals []string            // the signals whose messages it waits for
	holders []*heddlev1.RunName // of the lock that it waits for
	ofClaim *lockWait           // set if the flow is a claim
}

// readFlowWait reads what a parked flow waits for.
func (v *Views) readFlowWait(ctx context.Context, row *jobRow, now time.Time) (*flowWait, error) {
	wait, err := v.readWaitOfLockFlow(ctx, row)
	if wait != nil || err != nil {
		return wait, err
	}
	parked, err := v.readDB.ParkedFlow(ctx, db.ParkedFlowParams{ID: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	}
	if len(parked) == 0 {
		return nil, notFoundJob(uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	}
	state := &parked[0]
	last := &heddlev1.Call{}
	if err := proto.Unmarshal(state.LastCall, last); err != nil {
		return nil, err
	}
	forced := row.Flags&tables.FlagCancelled != 0
	wait = &flowWait{}
	racing := []string{} // the calls of which the flow waits for the first to end
	inRace := last.GetOutcome() == 0 && state.Need < 0 && row.Flags&tables.FlagStopping == 0
	for _, event := range last.GetEvents() {
		if name, isCall := strings.CutPrefix(event, "call:"); isCall && inRace {
			racing = append(racing, name)
		}
	}
	var parts []string
	if state.Need != 0 || forced {
		open, err := v.readDB.OpenCalls(ctx, db.OpenCallsParams{
			ID:      row.WorkflowID,
			Node:    row.Node,
			Child:   state.Need,
			Names:   racing,
			MaxRows: maxNodesInReason,
		})
		if err != nil {
			return nil, err
		}
		for _, c := range open {
			wait.nodes = append(wait.nodes, c.Node)
		}
		parts = describeAwaitedCalls(open, len(racing) > 0)
		if len(open) == 1 {
			lock, err := v.readLockWaitOfCall(ctx, row.WorkflowID, open[0])
			if err != nil {
				return nil, err
			}
			if lock != nil {
				parts = []string{lock.text()}
				wait.holders = lock.named
			}
		}
	}
	if !forced {
		for signal := range strings.SplitSeq(string(state.Listens), "\x00") {
			if signal != "" {
				wait.signals = append(wait.signals, signal)
				parts = append(parts, fmt.Sprintf("for the message %q", signal))
			}
		}
		if at := row.RunAt.Time; state.Timed {
			parts = append(parts, fmt.Sprintf("until %s, in %s", at.UTC().Format(time.RFC3339), spanText(at.Sub(now))))
		}
	}
	if flow.IsDelivery(last.GetType()) && last.GetOutcome() == 0 && len(parts) == 0 {
		parts = append(parts, "for "+flow.DescribeDelivery(last))
	}
	wait.text = "the flow is waiting " + cmp.Or(joinInSentence(parts, "or"), "for a worker to run it")
	switch {
	case row.Flags&tables.FlagOverdue != 0:
		wait.text = "its deadline has passed, and " + wait.text
	case forced || row.Flags&tables.FlagStopping != 0:
		wait.text = "it was cancelled, and " + wait.text
	}
	return wait, nil
}

// describeAwaitedCalls returns the part of a sentence that names the calls which a flow waits for, or nil
// if there are none. If race is set, the first of them to end is enough.
func describeAwaitedCalls(open []db.OpenCallsRow, race bool) []string {
	var names []string
	for _, c := range open {
		names = append(names, nodeName(c.Name, c.Node))
	}
	count := fmt.Sprint(len(open))
	word := "and"
	if len(open) == maxNodesInReason {
		count += " or more"
	}
	if race {
		count = "one of " + count
		word = "or"
	}
	switch {
	case len(open) == 0:
		return nil
	case len(open) > maxCallsNamed:
		return []string{"for " + count + " calls to finish"}
	}
	return []string{"for " + joinInSentence(names, word) + " to finish"}
}

// spanText writes how long something takes for a sentence, as in "40s", "5 minutes" or "30 days".
func spanText(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", max(0, d.Round(time.Second)/time.Second))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes", d.Round(time.Minute)/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%d hours", d.Round(time.Hour)/time.Hour)
	}
	return fmt.Sprintf("%d days", d.Round(day)/day)
}

// joinInSentence joins items as in "a, b and c", with the given word before the last.
func joinInSentence(items []string, word string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:len(items)-1], ", ") + " " + word + " " + items[len(items)-1]
}
