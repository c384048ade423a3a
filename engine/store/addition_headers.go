package store

import (
	"bytes"
	"fmt"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// readHeaders queues the read of the workflow's headers, once.
func (g *graph) readHeaders(w *work) {
	if !g.headersAsked {
		g.headersAsked = true
		w.each(func(r tables.Raw) { g.headers = r.Bytes(0) }, db.HeadersOfWorkflowSQL, g.id)
	}
}

// inheritance gives the headers of a workflow to the jobs that are added to it.
type inheritance struct {
	headers map[string]string
	// The options of the last job, without and with them: neighbours mostly have the same.
	own, merged []byte
}

func (g *graph) inherited() *inheritance {
	return &inheritance{headers: jobOptions(g.headers).GetHeaders()}
}

// give returns a job with the headers under its own. n stays as it is: a flush may be repeated.
func (h *inheritance) give(n *model.NewNode) (*model.NewNode, error) {
	if len(h.headers) == 0 || n.Job.Queue == model.WaitQueue {
		return n, nil
	}
	if h.merged == nil || !bytes.Equal(h.own, n.Job.Opts) {
		o, all := jobOptions(n.Job.Opts), maps.Clone(h.headers)
		maps.Copy(all, o.GetHeaders())
		o.Headers = all
		merged, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
		if err != nil {
			return nil, fmt.Errorf("options of a job of kind %q: %w", n.Job.Kind, err)
		}
		h.own, h.merged = n.Job.Opts, merged
	}
	node, job := *n, *n.Job
	job.Opts, node.Job = h.merged, &job
	return &node, nil
}
