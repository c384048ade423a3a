package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/submission"
	"github.com/heddle-io/heddle/internal/uid"
)

// An addition that is too large for one request has three phases:
//
//  1. PutPart stores its jobs without edges aside, in parts. Together they are an upload.
//  2. An append or a report brings the other nodes, and names the upload. checkUpload makes sure that nothing can
//     refuse the jobs later. The transaction that adds the other nodes then accepts the parts, and announces them to the rules.
//  3. JoinNextPart adds one accepted part after the other (append_join.go).

// PutPart checks and stores a part of a large addition. It has no effect on the workflow yet.
func (s *Store) PutPart(ctx context.Context, part *model.Part) error {
	if err := s.putPart(ctx, part); err != nil {
		return fmt.Errorf("part %d of an append request to workflow %s: %w", part.Number, part.Workflow, err)
	}
	return nil
}

func (s *Store) putPart(ctx context.Context, part *model.Part) error {
	chunk := &model.Chunk{Nodes: part.Jobs}
	if err := s.prepareChunk(ctx, chunk); err != nil {
		return err
	}
	planner := &create.Planner{Config: s.plannerConfig(), ID: part.Workflow}
	p := db.PutPartParams{ID: part.Workflow, UploadID: part.Upload, Part: part.Number}
	for i, keyNode := range keyNodes(chunk) {
		node := &part.Jobs[i]
		const released = false
		if _, err := planner.PlanJob(int32(i+1), node, noBatch, 0, released); err != nil {
			return err
		}
		job := node.Job
		var runAt int64
		if !job.RunAt.IsZero() {
			runAt = job.RunAt.UnixMicro()
		}
		p.Containers = append(p.Containers, int32(node.Container))
		p.Identities = append(p.Identities, uid.Workflow(keyNode.Identity()))
		p.Names = append(p.Names, node.Name)
		p.Kinds = append(p.Kinds, job.Kind)
		p.Queues = append(p.Queues, job.Queue)
		p.Keys = append(p.Keys, job.Key)
		p.Priorities = append(p.Priorities, job.Priority)
		p.MaxAttempts = append(p.MaxAttempts, job.MaxAttempts)
		p.RunAts = append(p.RunAts, runAt)
		p.Args = append(p.Args, job.Args)
		p.Opts = append(p.Opts, job.Opts)
	}
	return s.queries.PutPart(ctx, p)
}

// RemoveAbandonedUploads removes the parts that no addition has named, a day after the last one of their upload.
func (s *Store) RemoveAbandonedUploads(ctx context.Context) error {
	if err := s.queries.RemoveAbandonedUploads(ctx, tables.TimeParam(time.Now())); err != nil {
		return fmt.Errorf("remove abandoned uploads: %w", err)
	}
	return nil
}

// checkedUpload is what checkUpload has found out about the parts of an addition. It is nil if the addition has none,
// and its methods then do nothing, except for acceptance.
type checkedUpload struct {
	workflow uid.Workflow
	chunk    *model.Chunk
	// fault says why the parts cannot be accepted. It does not count if the addition turns out to be a repeat,
	// whose parts and names the first one has used up.
	fault error

	parts        []checkedPart
	incoming     map[int32]int32 // by container
	jobs         int32
	otherUploads int64 // the accepted jobs that have yet to join the workflow
}

type checkedPart struct {
	createdAt  pgtype.Timestamptz
	containers []int32 // without consecutive repeats
}

// checkUpload checks the parts that a chunk names against each other, the chunk, and the batch that grows. It also
// counts the twins, on which idempotency keys depend. It reads no arguments and takes no lock, so
// call it before the transaction begins.
func (s *Store) checkUpload(ctx context.Context, id uid.Workflow, batch dag.ID, chunk *model.Chunk) (*checkedUpload, error) {
	if chunk.Parts == nil {
		return nil, nil
	}
	u := &checkedUpload{workflow: id, chunk: chunk}
	err := u.check(ctx, s, batch)
	if errors.Is(err, model.ErrInvalid) {
		u.fault = err
		return u, nil
	}
	return u, err
}

func (u *checkedUpload) check(ctx context.Context, s *Store, batch dag.ID) (err error) {
	check := submission.NewUploadCheck(keyNodes(u.chunk), func(index int) bool { return u.chunk.Nodes[index].Batch != nil })
	u.incoming = check.Incoming
	for number := range u.chunk.Parts.Count {
		if err := u.checkPart(ctx, s.queries, number, check); err != nil {
			return err
		}
		if int(u.jobs) > s.config.MaxNodes {
			return tooManyNodesError(s.config.MaxNodes)
		}
	}
	u.otherUploads, err = s.queries.IncomingJobs(ctx, u.workflow)
	if err != nil || !check.HasTopNames {
		return err
	}
	names, err := s.queries.NamesOfMembers(ctx, db.NamesOfMembersParams{ID: u.workflow, Batch: int32(batch)})
	if err != nil {
		return err
	}
	if err := check.CheckMembers(int32(batch), slices.Values(names)); err != nil {
		return tables.Invalid("%v", err)
	}
	return nil
}

// checkPart checks the next part, and stores how many twins each of its jobs has before it.
func (u *checkedUpload) checkPart(ctx context.Context, q *db.Queries, number int32, check *submission.UploadCheck) error {
	upload := uid.Workflow(u.chunk.Parts.Upload)
	rows, err := q.SummaryOfPart(ctx, db.SummaryOfPartParams{ID: u.workflow, UploadID: upload, Part: number})
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return tables.Invalid("%v", submission.MissingPartError(upload.String(), number))
	}
	part := &rows[0]
	twins := make([]int32, len(part.Containers))
	for i, container := range part.Containers {
		twins[i], err = check.AddJob(container, part.Names[i], idempotency.Key(part.Identities[i]))
		if err != nil {
			return tables.Invalid("%v", err)
		}
	}
	u.jobs += int32(len(twins))
	u.parts = append(u.parts, checkedPart{createdAt: part.CreatedAt, containers: slices.Clone(slices.Compact(part.Containers))})
	if slices.Max(twins) == 0 {
		return nil
	}
	return q.SetTwinsOfPart(ctx, db.SetTwinsOfPartParams{ID: u.workflow, UploadID: upload, Part: number, Twins: twins})
}

// jobCount returns how many jobs the parts have.
func (u *checkedUpload) jobCount() int32 {
	if u == nil {
		return 0
	}
	return u.jobs
}

// refusal returns why the parts cannot be added to a workflow that is locked, or nil.
func (u *checkedUpload) refusal(s *Store, g *graph) error {
	switch {
	case u == nil:
		return nil
	case u.fault != nil:
		return u.fault
	case int64(g.nextNode)-1+int64(len(u.chunk.Nodes))+int64(u.jobs)+u.otherUploads > int64(s.config.MaxNodes):
		return tooManyNodesError(s.config.MaxNodes)
	}
	return nil
}

// announceIn lets the event that adds the chunk announce the jobs of the parts.
func (u *checkedUpload) announceIn(event *dag.Event) {
	if u != nil {
		event.Announce(u.incoming)
	}
}

// acceptance returns what the parts have to remember of the event that adds their chunk. scope is that of the chunk's
// idempotency keys, and adder is the job that adds it, or 0.
func (u *checkedUpload) acceptance(g *graph, event *dag.Event, scope idempotency.Scope, adder dag.ID) db.AcceptPartsParams {
	job := g.rows[adder].before
	p := db.AcceptPartsParams{
		ID: u.workflow, UploadID: u.chunk.Parts.Upload, Batch: int32(event.Node), FirstNode: int32(event.New[0].ID),
		ByNode: int32(adder), AtOnce: !event.Inside,
		Cleanup: event.Force && job.Cleanup && !job.Cancelled, // as dag.AddedBy decides for the chunk
	}
	inside := scope.Inside(keyNodes(u.chunk))
	for number, part := range u.parts {
		var scopes []byte
		for _, container := range part.containers {
			if container == 0 {
				scopes = scope.AppendTo(scopes)
			} else {
				scopes = inside[-container-1].AppendTo(scopes)
			}
		}
		p.Parts = append(p.Parts, int32(number))
		p.CreatedAts = append(p.CreatedAts, part.createdAt)
		p.Scopes = append(p.Scopes, scopes)
	}
	return p
}

// queueAcceptance queues the statement that accepts parts. The transaction fails unless they are all as they were checked.
func queueAcceptance(tx *pipelinedTx, p *db.AcceptPartsParams, effects *effectsBuilder) {
	var accepted int64
	tx.queueCounted(&accepted, db.AcceptPartsSQL, p.Batch, p.FirstNode, p.ByNode, p.AtOnce, p.Cleanup, p.ID, p.UploadID, p.Parts, p.CreatedAts, p.Scopes)
	tx.commitChecks = append(tx.commitChecks, func() error {
		if int(accepted) != len(p.Parts) {
			return tables.Invalid("parts: upload %s was changed or used meanwhile; use a new id for each graph", p.UploadID)
		}
		return nil
	})
	effects.Cascades = true
}

// discard removes the parts of an addition that repeats an earlier one, and commits.
func (u *checkedUpload) discard(ctx context.Context, tx *pipelinedTx) error {
	if u == nil {
		return nil
	}
	tx.queue(db.DropUploadSQL, u.workflow, uid.Workflow(u.chunk.Parts.Upload))
	return tx.commit(ctx)
}
