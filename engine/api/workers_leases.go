package api

import (
	"bytes"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// leaseMessages turns grants into messages. The messages of one answer share two
// allocations, and jobs without options decode nothing: an answer may hold
// thousands. They point into grants.
func leaseMessages(grants []raftsched.Grant, now int64) ([]*heddlev1.Lease, error) {
	if len(grants) == 0 {
		return nil, nil
	}
	out := make([]*heddlev1.Lease, len(grants))
	leases := make([]heddlev1.Lease, len(grants))
	var last []byte
	var decoded *heddlev1.JobOptions
	for i := range grants {
		g, l := &grants[i], &leases[i]
		row := &g.Row
		if len(row.Opts) > 0 {
			if decoded == nil || !bytes.Equal(last, row.Opts) {
				decoded = new(heddlev1.JobOptions)
				if err := proto.Unmarshal(row.Opts, decoded); err != nil {
					return nil, fmt.Errorf("options of job %s: %w", row.Job, err)
				}
				last = row.Opts
			}
			l.Options = decoded
		}
		l.WorkflowId, l.Node, l.Lease = row.Job.Workflow[:], row.Job.Node, g.Lease.ID
		l.Kind, l.Queue, l.Name = g.Route.Kind, g.Route.Queue, row.Name
		l.Attempt, l.MaxAttempts = int32(row.Attempt)+1, int32(row.MaxAttempts)
		l.Args, l.Priority = row.Args, int32(row.Priority)
		l.Lone = row.Batch < 0
		if !l.Lone {
			l.Batch = row.Batch
		}
		if resource.Packed(row.Lane.Key) {
			l.Uses = resource.Unpack(row.Lane.Key).Uses
		}
		l.CreatedUs, l.RunAtUs = createdAtMicros(row.Job.Workflow), row.RunAt
		l.First = row.Flags&(model.FlagNew|model.FlagBegun) == model.FlagNew // the run that Again starts has a state to read
		l.Flow = row.Flags&model.FlagFlow != 0
		if row.DeadlineAt != 0 && !l.Flow {
			l.DeadlineIn = durationpb.New(time.Duration(max(row.DeadlineAt-now, 0)) * time.Microsecond)
		}
		out[i] = l
	}
	return out, nil
}

// createdAtMicros gives the microseconds since the Unix epoch that a UUIDv7 holds.
func createdAtMicros(id uid.Workflow) int64 {
	ms := int64(id[0])<<40 | int64(id[1])<<32 | int64(id[2])<<24 | int64(id[3])<<16 | int64(id[4])<<8 | int64(id[5])
	return ms * 1000
}

// convertHeldLeases checks and converts the leases that a worker says it holds.
func convertHeldLeases(in []*heddlev1.HeldLease) ([]raftsched.HeldLease, error) {
	if len(in) > maxLeasesPerCall {
		return nil, wire.Invalid("held", "%d leases are over the limit of %d", len(in), maxLeasesPerCall)
	}
	out := make([]raftsched.HeldLease, len(in))
	for i, h := range in {
		job, err := wire.JobFromBytes(h.GetWorkflowId(), h.GetNode())
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("held[%d]", i), err)
		}
		out[i] = raftsched.HeldLease{Job: job, ID: h.GetLease()}
	}
	return out, nil
}

// heldLeaseMessages turns leases into messages, which point into in.
func heldLeaseMessages(in []raftsched.HeldLease) []*heddlev1.HeldLease {
	if len(in) == 0 {
		return nil
	}
	out := make([]*heddlev1.HeldLease, len(in))
	for i := range in {
		out[i] = &heddlev1.HeldLease{WorkflowId: in[i].Job.Workflow[:], Node: in[i].Job.Node, Lease: in[i].ID}
	}
	return out
}
