package rules

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
)

// checkKindInScope refuses a caller with a scope that wants to change the defaults of a kind, unless the kind is its own.
// Defaults apply to the jobs of all callers. So the stored ones must name a queue in the scope, and no other queue may have
// jobs of the kind, or get them from a schedule. wanted has the encoded new defaults, or is nil for a delete.
func checkKindInScope(ctx context.Context, q *db.Queries, kind string, wanted []byte) error {
	caller := access.From(ctx)
	if caller.Scope.IsZero() {
		return nil
	}
	denied := fmt.Errorf("%w: %s is limited to %s, and the kind %q is also used outside that scope; choose another name for the kind, or use a token with a wider scope",
		model.ErrDenied, caller.Name, caller.Scope, kind)
	stored, err := q.LockKind(ctx, kind)
	if err != nil {
		return err
	}
	defaultQueue := wire.DefaultQueue // where a job of the kind goes today if it names no queue
	for _, encoded := range stored {
		var defaults heddlev1.KindDefaults
		if err := proto.Unmarshal(encoded, &defaults); err != nil {
			return err
		}
		defaultQueue = cmp.Or(defaults.GetQueue(), wire.DefaultQueue)
		if !caller.Scope.HasQueue(defaultQueue) {
			return denied
		}
		if bytes.Equal(encoded, wanted) { // a program puts its defaults at each start
			return nil
		}
	}
	routes, err := q.ListRoutes(ctx)
	if err != nil {
		return err
	}
	for _, route := range routes {
		if route.Kind == kind && !caller.Scope.HasQueue(route.Queue) {
			return denied
		}
	}
	jobs, err := scheduledJobsOfKind(ctx, q, kind)
	for _, job := range jobs {
		if !caller.Scope.HasQueue(cmp.Or(job.GetQueue(), defaultQueue)) {
			return denied
		}
	}
	return err
}

// scheduledJobsOfKind returns the jobs of a kind in the work of all schedules. Such a job has no route before its first run.
func scheduledJobsOfKind(ctx context.Context, q *db.Queries, kind string) (jobs []*heddlev1.JobSpec, err error) {
	name, isFlow := strings.CutPrefix(kind, flow.Prefix)
	works, err := q.WorkOfSchedulesWith(ctx, []byte(name))
	if err != nil {
		return nil, err
	}
	add := func(part kinds.Work) {
		job := part.GetJob()
		if isFlow {
			job = part.GetFlow()
		}
		if job != nil && job.GetKind() == name {
			jobs = append(jobs, job)
		}
	}
	for _, encoded := range works {
		var work heddlev1.Submission
		if proto.Unmarshal(encoded, &work) != nil { // a damaged schedule starts no job
			continue
		}
		add(&work)
		for _, node := range work.GetGraph().GetNodes() {
			add(node)
		}
	}
	return jobs, nil
}
