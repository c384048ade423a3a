//go:build slow

package store

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// The statements of a round find their rows by whole keys, even if they were planned for empty tables. One that
// read all rows of a workflow would make a batch of flows take the square of its size.
func TestPlansOfFlows(t *testing.T) {
	rounds.Long(t)
	s := openStore(t)
	emptied(t, s)
	exec(t, s, `VACUUM ANALYZE calls, flows, messages, outbox`)
	scan := regexp.MustCompile(`(?m)Scan (?:Backward )?(?:using \S+ )?on (jobs|finished_jobs|batches|payloads|calls|flows|messages|outbox)(?:_\d+)? .*\n?(.*)`)
	byKey := regexp.MustCompile(`Cond: .*(workflow_id = .*node [=>]|scope = .*signal = .*id = )|Cond: \(+(number =|lane >=) `)
	for _, sql := range []string{
		string(db.FlowRowsQuery), string(db.CallNodesQuery), string(db.SetFlowsQuery), db.AbandonBatchesSQL, db.ForgetCallsSQL, string(db.StartNextRunsQuery), db.MarkOverdueSQL,
		string(db.CallsInTheWayQuery), string(db.CallsToStandAtQuery), string(db.StoreStepCallsQuery), db.EndedFlowsSQL, string(db.CallsOfEndedFlowsQuery), db.ClearMarksSQL, string(db.WaivedFlowsQuery),
		db.FlowHeadSQL, string(db.ReadCallsQuery), string(db.ReadVerdictsQuery), string(db.FindAddresseesQuery), string(db.MailboxSizesQuery),
		db.TakeMessagesSQL, string(db.PutRepliesQuery), db.DropStartsSQL, string(db.HaveMailQuery), string(db.FirstStartsQuery), string(db.ReadMailQuery),
		string(db.AnsweredDeliveriesQuery), db.CancelDeliveriesSQL, db.MarkDeliveredSQL, db.AnswerCallsSQL,
		string(db.NodesAfterSuccessQuery), fmt.Sprintf(checkSQL, string(db.FlowRowsQuery), 3),
		fmt.Sprintf(checkSQL, string(db.HaveMailQuery), 6), fmt.Sprintf(checkSQL, string(db.FindAddresseesQuery), 7),
		db.RemoveDeliveriesSQL, db.DelayDeliveriesSQL, db.ResumeLanesSQL,
		db.SetFlowJobsSQL, db.ReplaceTagsSQL, db.AddUnreadFailuresSQL, db.AdoptWorkflowsSQL, db.AdoptJobsSQL,
		db.PutCallsSQL, string(db.SucceedLoneFlowsQuery),
	} {
		for _, found := range scan.FindAllStringSubmatch(genericPlan(t, s.urgentPool, sql), -1) {
			// Only a flow that was submitted alone has a next run, so there the workflow is the flow.
			if !byKey.MatchString(found[2]) && (sql != string(db.StartNextRunsQuery) || !strings.Contains(found[2], "Cond: (workflow_id = ")) {
				t.Errorf("%s: %s", sql[:strings.IndexByte(sql, '\n')], found[0])
			}
		}
	}
}
