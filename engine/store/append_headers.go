package store

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// inheritance is what added nodes inherit from their workflow, or from the flow that starts them.
type inheritance struct {
	headers   map[string]string
	packedKey string // as in the column key: the flow's key and tenant, or the workflow's tenant
	priority  int16  // the flow's priority
	maxNodes  int    // how many nodes the workflow may have afterwards
	// isAccepted is true for the jobs of a part, which no limit may refuse any more.
	isAccepted bool

	// These cache the options of the previous job, without and with the inherited headers.
	// Consecutive jobs mostly have the same options.
	lastOpts, lastMergedOpts []byte
}

// inheritanceFromWorkflow returns what the jobs inherit that are added to a workflow, other than by a flow.
func (g *graph) inheritanceFromWorkflow(maxNodes int) *inheritance {
	lane := resource.Lane{Tenant: tables.TenantOf(g.headers)}
	return &inheritance{headers: decodeJobOptions(g.headers).GetHeaders(), packedKey: lane.Pack(), maxNodes: maxNodes}
}

// applyTo returns a job with the inherited headers, key and tenant. What the job sets itself wins.
// The original is not changed, because a flush that is repeated uses it again.
func (inherited *inheritance) applyTo(original *model.NewNode) (*model.NewNode, error) {
	nothingToInherit := len(inherited.headers) == 0 && inherited.packedKey == ""
	if nothingToInherit || original.Job.Queue == model.WaitQueue {
		return original, nil
	}
	node := *original
	job := *original.Job
	node.Job = &job
	if inherited.packedKey != "" {
		own := resource.Unpack(job.Key)
		outer := resource.Unpack(inherited.packedKey)
		own.Key = cmp.Or(own.Key, outer.Key)
		own.Tenant = cmp.Or(own.Tenant, outer.Tenant)
		job.Key = own.Pack()
	}
	if len(inherited.headers) == 0 {
		return &node, nil
	}
	if inherited.lastMergedOpts == nil || !bytes.Equal(inherited.lastOpts, job.Opts) {
		options := decodeJobOptions(job.Opts)
		headers := maps.Clone(inherited.headers)
		maps.Copy(headers, options.GetHeaders())
		options.Headers = headers
		merged, err := proto.MarshalOptions{Deterministic: true}.Marshal(options)
		if err != nil {
			return nil, fmt.Errorf("options of a job of kind %q: %w", job.Kind, err)
		}
		inherited.lastOpts = job.Opts
		inherited.lastMergedOpts = merged
	}
	job.Opts = inherited.lastMergedOpts
	return &node, nil
}
