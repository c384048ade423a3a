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
		db.FlowRowsSQL, db.CallNodesSQL, db.SetFlowsSQL, db.AbandonBatchesSQL, db.ForgetCallsSQL, db.StartNextRunsSQL, db.MarkOverdueSQL,
		db.CallsInTheWaySQL, db.CallsToStandAtSQL, db.StoreStepCallsSQL, db.EndedFlowsSQL, db.CallsOfEndedFlowsSQL, db.ClearMarksSQL, db.WaivedFlowsSQL,
		db.FlowHeadSQL, db.ReadCallsSQL, db.ReadVerdictsSQL, db.FindAddresseesSQL, db.MailboxSizesSQL,
		db.TakeMessagesSQL, db.PutRepliesSQL, db.DropStartsSQL, db.HaveMailSQL, db.FirstStartsSQL, db.ReadMailSQL,
		string(db.AnsweredDeliveriesQuery), db.CancelDeliveriesSQL, db.MarkDeliveredSQL, db.AnswerCallsSQL,
		string(db.NodesAfterSuccessQuery), fmt.Sprintf(checkSQL, db.FlowRowsSQL, 3),
		fmt.Sprintf(checkSQL, db.HaveMailSQL, 6), fmt.Sprintf(checkSQL, db.FindAddresseesSQL, 7),
		db.RemoveDeliveriesSQL, db.DelayDeliveriesSQL, db.ResumeLanesSQL,
		db.SetFlowJobsSQL, db.ReplaceTagsSQL, db.AddUnreadFailuresSQL, db.AdoptWorkflowsSQL, db.AdoptJobsSQL,
		db.PutCallsSQL, string(db.SucceedLoneFlowsQuery),
	} {
		for _, found := range scan.FindAllStringSubmatch(genericPlan(t, s.urgentPool, sql), -1) {
			// Only a flow that was submitted alone has a next run, so there the workflow is the flow.
			if !byKey.MatchString(found[2]) && (sql != db.StartNextRunsSQL || !strings.Contains(found[2], "Cond: (workflow_id = ")) {
				t.Errorf("%s: %s", sql[:strings.IndexByte(sql, '\n')], found[0])
			}
		}
	}
}
