package store

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// compareStream handles a stream whose id is taken. It reads the stream to its end, and succeeds if the stored graph
// has the same digest.
func (s *Store) compareStream(ctx context.Context, header *model.Submission, next func() (*model.Chunk, error)) (model.Submitted, error) {
	none := model.Submitted{}
	digest := create.NewDigest(header)
	nodes := 0
	for {
		chunk, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return none, err
		}
		if _, err := create.RoutesOf(nil, int32(nodes)+1, chunk.Nodes); err != nil {
			return none, err
		}
		nodes += len(chunk.Nodes)
		for i := range chunk.Nodes {
			digest.AddNode(&chunk.Nodes[i])
		}
		for _, e := range chunk.Edges {
			e.On = outcomesOrDefault(e.On)
			digest.AddEdge(e)
		}
	}
	same, err := s.hasDurableGraph(ctx, header.ID, digest.Finish())
	if err != nil {
		return none, err
	}
	if !same {
		return none, alreadyExists(header.ID)
	}
	result := model.Submitted{ID: header.ID, Nodes: int32(nodes)}
	if header.Unique != nil {
		result.How = model.HowCreated
		result.Run = header.ID
	}
	return result, nil
}

// resolveDoubtfulStream finds out what has become of a doubtful COMMIT (C11). It returns nil if the graph is durable,
// and otherwise the error of that COMMIT.
func (s *Store) resolveDoubtfulStream(ctx context.Context, id uid.Workflow, digest []byte, doubt error) error {
	ctx = context.WithoutCancel(ctx)
	for try := 1; try <= maxSubmitTries && s.waitBeforeRetry(try); try++ {
		stored, err := s.hasDurableGraph(ctx, id, digest)
		if err == nil && stored {
			return nil
		}
	}
	return doubt
}

// hasDurableGraph reports whether a graph with this id and digest is stored. Its transaction writes a commit record, so
// its COMMIT waits for the standby, which may not have confirmed the graph's own COMMIT yet.
func (s *Store) hasDurableGraph(ctx context.Context, id uid.Workflow, digest []byte) (bool, error) {
	tx, err := pg.Begin(ctx, s.mainPool)
	if err != nil {
		return false, err
	}
	defer tx.Rollback(ctx)
	q := db.New(tx)
	rows, err := q.WorkflowDigests(ctx, []uid.Workflow{id})
	if err != nil {
		return false, err
	}
	if err := q.WriteCommitRecord(ctx); err != nil {
		return false, err
	}
	if err := tx.Commit(ctx); err != nil {
		return false, err
	}
	return len(rows) == 1 && bytes.Equal(rows[0].Digest, digest), nil
}
