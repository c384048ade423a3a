//go:build slow

package store

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
)

// lookupKeys has the tables that grow with the number or size of runs, and the keys that identify few of their rows.
var lookupKeys = map[string][]string{
	"workflows":     {"id"},
	"jobs":          {"workflow_id node", "workflow_id batch name"},
	"finished_jobs": {"workflow_id node", "workflow_id batch name"},
	"batches":       {"workflow_id node", "workflow_id parent name"},
	"edges":         {"workflow_id parent", "workflow_id child"},
	"payloads":      {"workflow_id node"},
	"attempts":      {"workflow_id node"},
	"steps":         {"workflow_id node"},
	"job_progress":  {"workflow_id node"},
	"job_logs":      {"workflow_id node"},
	"append_keys":   {"workflow_id key", "workflow_id by_node"},
	"flows":         {"workflow_id node"},
	"calls":         {"workflow_id node"},
	"messages":      {"workflow_id node", "scope signal id"},
	"outbox":        {"workflow_id node", "number"},
}

// statementsWithoutKeyLookups lists, by reason, the statements whose plans may depend on statistics.
var statementsWithoutKeyLookups = map[string]string{
	"retention runs it in the background":                              "FindLeftovers LastOfSeveralRuns",
	"it scans only the flows that need a person's attention":           "TakeEndedLoneJobs TakeEndedLoneJobsAmong TakeEndedWorkflows TakeEndedWorkflowsAmong",
	"it compares each job only with the averages of a few kinds":       "SumProgress",
	"it runs once for a command":                                       "RejectUnread ReplaceAdditions RetireLeases",
	"it scans only if a job has logged in more attempts than are kept": "DropAttemptLogs",
}

type explanation struct{ Plan planNode }

// planNode is a node in the output of EXPLAIN.
type planNode struct {
	Type        string `json:"Node Type"`
	Relation    string `json:"Relation Name"`
	Index       string `json:"Index Name"`
	IndexCond   string `json:"Index Cond"`
	RecheckCond string `json:"Recheck Cond"`
	JoinFilter  string `json:"Join Filter"`
	HashCond    string `json:"Hash Cond"`
	MergeCond   string `json:"Merge Cond"`
	Alias       string
	Filter      string
	Plans       []planNode
}

var (
	aliasOfPartition = regexp.MustCompile(`_\d+$`)
	equatedColumn    = regexp.MustCompile(`\((\w+\.\w+) =|(?:\( |[^<>])= (\w+\.\w+)\)`)
)

// faults describes the scans that compare a whole lookup key, but do not find their rows by it. joins has the
// conditions that the nodes above this one apply.
func (n *planNode) faults(indexes map[string][]string, joins string) (faults []string) {
	for i := range n.Plans {
		faults = append(faults, n.Plans[i].faults(indexes, joins+n.JoinFilter+n.HashCond+n.MergeCond)...)
	}
	if n.Type == "Nested Loop" && n.JoinFilter != "" && n.Plans[0].unnestsArray() && n.Plans[1].unnestsArray() {
		faults = append(faults, "each element of an array is compared with many rows by "+n.JoinFilter)
	}
	table := strings.TrimSuffix(n.Relation, tables.DayOf(daysAgo(0)).Suffix())
	if lookupKeys[table] == nil || !strings.HasSuffix(n.Type, "Scan") || n.Type == "Tid Scan" {
		return faults
	}
	condition, index := n.IndexCond+n.RecheckCond, n.Index
	if n.RecheckCond != "" {
		index = n.Plans[len(n.Plans)-1].Index
	}
	var searched []string // only the leading columns of an index narrow its scan
	for _, column := range indexes[index] {
		if !strings.Contains(condition, "("+n.Alias+"."+column+" ") && !strings.Contains(condition, " "+n.Alias+"."+column+")") && !strings.Contains(condition, "ROW(") {
			break
		}
		searched = append(searched, column)
	}
	compared := equatedColumns(condition+n.Filter+joins, n.Alias)
	if table != n.Relation { // joins name the partitioned table
		compared = append(compared, equatedColumns(joins, aliasOfPartition.ReplaceAllString(n.Alias, ""))...)
	}
	missed := keyAmong(lookupKeys[table], compared)
	if missed == "" && len(searched) == 0 {
		missed = keyAmong([]string{"workflow_id"}, compared)
	}
	if missed == "" || keyAmong(lookupKeys[table], searched) != "" {
		return faults
	}
	return append(faults, fmt.Sprintf("%s %s is searched by %v in %s, instead of by [%s]", table, n.Alias, searched, cmp.Or(index, n.Type), missed))
}

// unnestsArray reports whether a node's rows may come from an array, whose length the planner does not know.
func (n *planNode) unnestsArray() bool {
	return n.Type == "ProjectSet" || n.Type == "CTE Scan" || slices.ContainsFunc(n.Plans, func(inner planNode) bool { return inner.unnestsArray() })
}

// equatedColumns returns the columns of a table that some conditions compare for equality.
func equatedColumns(conditions, alias string) (columns []string) {
	conditions = strings.ReplaceAll(conditions, " = (hashed SubPlan", " in (hashed SubPlan") // newer releases print NOT IN like this
	for _, match := range equatedColumn.FindAllStringSubmatch(strings.ReplaceAll(conditions, " = ", " = = "), -1) {
		if column, found := strings.CutPrefix(match[1]+match[2], alias+"."); found {
			columns = append(columns, column)
		}
	}
	return columns
}

// keyAmong returns the first key that consists of some of the columns, or "".
func keyAmong(keys, columns []string) string {
	for _, key := range keys {
		if !slices.ContainsFunc(strings.Fields(key), func(column string) bool { return !slices.Contains(columns, column) }) {
			return key
		}
	}
	return ""
}
