package store

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Columns that several queries share, because one function reads them.
const (
	// tables.Raw.Ready
	readyColumns = `0:ord 1:workflow_id 2:node 3:route 4:key 5:priority 6:run_at 7:expires_at 8:deadline_at
		9:turn 10:attempt 11:losses 12:max_attempts 13:batch 14:flags 15:name 16:args 17:opts`
	// graph.putNode
	nodeColumns = `0:kind 1:workflow_id 2:node 3:batch 4:state 5:outcome 6:flags 7:need 8:slack 9:join_k 10:life
		11:released_by 12:turn 13:lo 14:hi 15:total 16:succeeded 17:failed 18:cancelled 19:skipped
		20:tolerance_count 21:tolerance_percent 22:priority 23:opts 24:attempt`
	// graph.putLone
	loneColumns = `0:kind 1:turn 2:state 3:outcome 4:flags 5:attempt 6:priority 7:opts 8:name 9:life`
	// edgeOf
	edgeColumns = `0:workflow_id 1:parent 2:child 3:on_set`
)

// byPosition has the queries whose rows are read as tables.Raw, here or in another package.
// "25:parent" says that r.Int4(25) expects the column parent. Copy the number from the
// code that reads the row, not from the query.
var byPosition = map[string]string{
	"LoadReadySQL":   readyColumns,
	"WalkStreamsSQL": readyColumns,
	"WalkRowsSQL":    readyColumns,
	"LeasedRowsSQL":  readyColumns,
	"RequeueJobsSQL": readyColumns,
	"ReleaseJobsSQL": readyColumns,
	"ReviveJobsSQL":  readyColumns,
	"RunJobsNowSQL":  readyColumns,

	"BatchesUpSQL":     nodeColumns,
	"NodesByNumberSQL": nodeColumns,
	"MembersOfSQL":     nodeColumns,
	"EdgesOfEndsSQL":   nodeColumns + ` 25:parent 26:on_set`,

	"CallNodesSQL":         nodeColumns,
	"FlowRowsSQL":          nodeColumns + ` 25:writes 26:key 27:listens 28:call_bytes 29:has_standing 30:route 31:max_attempts`,
	"CallsToStandAtSQL":    `0:ord 1:child 2:body`,
	"CallsInTheWaySQL":     `0:ord 1:place 2:name 3:child 4:body 5:place_of_name 6:calls`,
	"WaivedFlowsSQL":       `0:workflow_id 1:node`,
	"CloseMarksSQL":        `0:workflow_id 1:node`,
	"EndedFlowsSQL":        `0:ord 1:undos 2:undos_seen 3:unreached 4:began_with_undo`,
	"CallsOfEndedFlowsSQL": `0:ord 1:body 2:notes 3:cut_off`,
	"SetFlowsSQL":          readyColumns,
	"StartNextRunsSQL":     readyColumns,
	"StoreStepCallsSQL":    `0:ord 1:flags`,
	"UnsignalledNodesSQL":  `0:ord 1:state 2:args`,
	"HaveMailSQL":          `0:ord`,
	"FirstStartsSQL":       `0:ord 1:number 2:start 3:held 4:frees 5:start_route 6:start_priority 7:start_attempts 8:start_at 9:start_key 10:start_opts`,
	"DroppedMessagesSQL":   `0:ord`,
	"LockedRunsSQL":        `0:id`,
	"MailboxSizesSQL":      `0:id 1:node 2:signal 3:messages 4:bytes`,
	"FindAddresseesSQL":    `0:ord 1:run 2:scope 3:work 4:holds 5:flags 6:open 7:ended 8:graph 9:graph_flags 10:posted_to`,
	"FlowHeadSQL":          `0:writes 1:life 2:flags 3:now 4:era 5:published_sum 6:unreached 7:args 8:counted_eras 9:forgotten 10:undos 11:undo_positions 12:waived 13:continued 14:rejected 15:unbound`,
	"ReadMailSQL":          `0:number 1:signal 2:sent_at 3:body`,
	"ReadCallsSQL":         `0:child 1:body 2:flags 3:outcome 4:ended_at 5:args 6:result 7:error 8:total 9:succeeded 10:failed 11:cancelled 12:skipped 13:bytes 14:notes 15:may_have_run`,

	"EarlierGraphsSQL": `0:id 1:node 2:graphs`,
	"FlowHistoriesSQL": `0:workflow_id 1:node 2:laps 3:forgotten`,

	"LockLoneSQL":         loneColumns,
	"LockFinishedLoneSQL": loneColumns,

	"EdgesOutSQL": edgeColumns,
	"EdgesInSQL":  edgeColumns,

	"LockWorkflowsSQL": `0:id 1:state 2:outcome 3:flags 4:life 5:total 6:succeeded 7:failed 8:cancelled 9:skipped
		10:tolerance_count 11:tolerance_percent 12:next_node 13:priority`,
	"FinishNodesSQL":       `0:workflow_id 1:node 2:batch 3:outcome 4:flags 5:join_k 6:life 7:released_by 8:turn`,
	"FindOpenSQL":          `0:ord 1:turn 2:state 3:batch 4:flags`,
	"FindFinishedSQL":      `0:ord 1:turn 2:outcome 3:flags 4:batch`,
	"FindAttemptsSQL":      `0:ord 1:how`,
	"AdditionOfJobSQL":     `0:first_node 1:nodes`,
	"AppendOfKeySQL":       `0:first_node 1:nodes`,
	"AdditionsSQL":         `0:first_node 1:nodes 2:by_node 3:at_once`,
	"HeadersOfWorkflowSQL": `0:headers`,
	"CascadesSQL":          `0:node 1:cursor`,
	"OpenMembersSQL":       `0:node`,
	"TakenNamesSQL":        `0:name`,
	"LeftOutAmongSQL":      `0:key`,
	"WaitingJobsSQL":       `0:node 1:run_at 2:deadline_at 3:opts`,
	"StoreStepsSQL":        `0:workflow_id 1:node 2:name`,
	"LostKeysSQL":          `0:key 1:holder`,

	// These are read with Scan, which also goes by position.
	"FindStepsSQL":              `0:ord 1:running 2:result`,
	"FindDoneSQL":               `0:workflow_id 1:node 2:result`,
	"TextFindLoneJobs":          `0:workflow_id`,
	"TextDeleteResurrectedJobs": `0:workflow_id`,
	"TextDeleteMisplacedJobs":   `0:workflow_id`,
}

// neverRead are the queries that return a column only because they begin with SELECT.
var neverRead = []string{"SetLockTimeoutSQL", "SetStatementTimeoutSQL", "FenceSQL", "WriteCommitRecordSQL", "SetIdleTimeoutSQL", "LockLoneJobsSQL", "LockKeysSQL", "PassKeysSQL"}

// byStruct are the queries whose rows are read into the structs of sqlc, which follow their columns.
var byStruct = []string{"MapMembersSQL", "NodeNameSQL"}

func TestColumnsAreWhereTheyAreRead(t *testing.T) {
	conn, err := openStore(t).Pool().Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	queries := exportedQueries(t)
	for name := range byPosition {
		if queries[name] == "" {
			t.Errorf("db.%s is not a query; remove it from byPosition", name)
		}
	}
	for name, sql := range queries {
		described, err := conn.Conn().Prepare(t.Context(), "", sql)
		if err != nil {
			t.Errorf("db.%s: %v", name, err)
			continue
		}
		var got []string
		for i, f := range described.Fields {
			got = append(got, fmt.Sprintf("%d:%s", i, f.Name))
		}
		want := strings.Fields(byPosition[name])
		if !slices.Equal(got, want) && !slices.Contains(neverRead, name) && !slices.Contains(byStruct, name) {
			t.Errorf("db.%s returns\n\t%s\nbut byPosition expects\n\t%s", name, got, want)
		}
	}
}

// exportedQueries returns the SQL texts that package db exports, by name. Only these can be
// run without the functions that sqlc generates.
func exportedQueries(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("../../internal/gen/db/*.go")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]ast.Expr{}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
				values[spec.Names[0].Name] = spec.Values[0]
			}
		}
	}
	queries := map[string]string{}
	for name, value := range values {
		alias, ok := value.(*ast.Ident)
		if !ok || !token.IsExported(name) {
			continue
		}
		text, ok := values[alias.Name].(*ast.BasicLit)
		if !ok {
			t.Fatalf("db.%s is not the text of a query", name)
		}
		queries[name], err = strconv.Unquote(text.Value)
		if err != nil {
			t.Fatal(err)
		}
	}
	return queries
}
