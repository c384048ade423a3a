package create

import (
	"context"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// TagsPerStatement is how many tags one statement inserts at most.
const TagsPerStatement = 10_000

// Tags collects rows of the table tags. Insert them after the rows of their jobs: two submissions of one id then wait
// for each other in the same order.
type Tags struct{ rows db.InsertTagsParams }

// Add adds the tags that are in the encoded options of a job or, for node 0, of a workflow. The starter of a run
// and the tenant of a workflow are found like tags, so they get rows too.
func (t *Tags) Add(id uid.Workflow, node int32, opts []byte) {
	for tag := range tables.Tags(opts) {
		t.addRow(tables.TagHash(tag, node == 0), id, node)
	}
	if node == 0 && tables.TenantOf(opts) != "" {
		t.addRow(tables.TenantHash(tables.TenantOf(opts)), id, node)
	}
	if starter, found := tables.StarterOf(opts); found {
		t.addRow(tables.StarterHash(starter), id, node)
	}
}

func (t *Tags) addRow(hash int64, id uid.Workflow, node int32) {
	t.rows.Hashes = append(t.rows.Hashes, hash)
	t.rows.WorkflowIds = append(t.rows.WorkflowIds, id)
	t.rows.Nodes = append(t.rows.Nodes, node)
}

// AddJob adds the tags of a job.
func (t *Tags) AddJob(id uid.Workflow, j *JobRow) { t.Add(id, j.node, j.opts) }

// Len returns the number of rows.
func (t *Tags) Len() int { return len(t.rows.Nodes) }

// Insert writes the rows with q, and forgets them. Without rows, it runs no statement.
func (t *Tags) Insert(ctx context.Context, q *db.Queries) error {
	all := t.rows
	t.rows = db.InsertTagsParams{}
	for from := 0; from < len(all.Nodes); from += TagsPerStatement {
		to := min(from+TagsPerStatement, len(all.Nodes))
		if err := q.InsertTags(ctx, db.InsertTagsParams{Hashes: all.Hashes[from:to], WorkflowIds: all.WorkflowIds[from:to], Nodes: all.Nodes[from:to]}); err != nil {
			return err
		}
	}
	return nil
}
