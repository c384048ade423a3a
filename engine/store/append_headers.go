package store

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/resource"
)

// queueHeadersRead queues the read of the workflow's headers, once.
func (g *graph) queueHeadersRead(tx *pipelinedTx) {
	if !g.headersQueued {
		g.headersQueued = true
		queueQuery(tx, db.HeadersOfWorkflowQuery, g.id).forEach(func(r db.HeadersOfWorkflowView) { g.headers = r.Headers() })
	}
}

// inheritance is what jobs get that are added to a workflow: its headers, or what their flow hands down.
type inheritance struct {
	headers  map[string]string
	key      string // of a flow's row
	priority int16  // of a flow
	maxNodes int    // nodes of the workflow
	// The options of the last job, without and with the headers: neighbours mostly have the same.
	lastOpts, lastMergedOpts []byte
}

// applyTo returns a job with the headers, key and tenant under its own. n stays as it is: a flush may be repeated.
func (h *inheritance) applyTo(n *model.NewNode) (*model.NewNode, error) {
	if len(h.headers) == 0 && h.key == "" || n.Job.Queue == model.WaitQueue {
		return n, nil
	}
	node, job := *n, *n.Job
	node.Job = &job
	if h.key != "" {
		own, from := resource.Unpack(job.Key), resource.Unpack(h.key)
		own.Key, own.Tenant = cmp.Or(own.Key, from.Key), cmp.Or(own.Tenant, from.Tenant)
		job.Key = own.Pack()
	}
	if len(h.headers) == 0 {
		return &node, nil
	}
	if h.lastMergedOpts == nil || !bytes.Equal(h.lastOpts, n.Job.Opts) {
		o, all := decodeJobOptions(n.Job.Opts), maps.Clone(h.headers)
		maps.Copy(all, o.GetHeaders())
		o.Headers = all
		merged, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
		if err != nil {
			return nil, fmt.Errorf("options of a job of kind %q: %w", n.Job.Kind, err)
		}
		h.lastOpts, h.lastMergedOpts = n.Job.Opts, merged
	}
	job.Opts = h.lastMergedOpts
	return &node, nil
}
