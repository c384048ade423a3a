package readyworker

import (
	"bufio"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/internal/text/english"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The rows of a large file take many requests, and the list may change between two attempts. So the job that reads
// the file first stores them, compressed, in the arguments of jobs that never run. A second job adds them from
// there, and every attempt of it finds the same rows. What a lost attempt of the first job has stored is never used.

// storedRows says where the rows of a file are stored.
type storedRows struct {
	// Batch is the path of the batch with the pieces, and Pieces is their number.
	Batch  string `json:"batch"`
	Pieces int    `json:"pieces"`
}

// piece is the arguments of a job that keeps a piece of the compressed rows.
type piece struct {
	Data []byte `json:"data"`
}

var pieceKind = heddle.NewKind[piece, heddle.None](placeholder.Kind)

// maxPiece is the most bytes of a piece.
const maxPiece = 512 << 10

// storeRows stores the rows of a graph, and returns the job that adds them.
func (r fileRunner) storeRows(ctx context.Context, under string, graph *workfile.Graph) (*heddlev1.NodeSpec, error) {
	job, own := heddle.JobInfo(ctx), workerhook.From(ctx)
	name := "stored." + strings.ToLower(rand.Text()[:8])
	// The batch waits for what cannot happen any more, so it is skipped when the job ends.
	err := own.AppendTo(ctx, "", name, &heddlev1.Graph{
		Nodes: []*heddlev1.NodeSpec{{Name: name, Node: &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{}}}},
		Edges: []*heddlev1.Edge{{Parent: int32(job.Node), Child: -1, On: uint32(heddle.Skipped)}},
	})
	if err != nil {
		return nil, err
	}
	stored := storedRows{Batch: path.Join(under, name)}
	pieces := &pieceWriter{size: min(maxPiece, r.maxBody/2), store: func(data []byte) error {
		stored.Pieces++
		keeper := &heddlev1.JobSpec{Kind: placeholder.Kind, Queue: job.Queue, Args: placeholder.JSON(piece{data})}
		graph := &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{{Node: &heddlev1.NodeSpec_Job{Job: keeper}}}}
		return own.AppendTo(ctx, stored.Batch, fmt.Sprint(name, "/", stored.Pieces), graph)
	}}
	packed := gzip.NewWriter(pieces)
	err = graph.RowParts(func(part *heddlev1.AppendRequest) error {
		_, err := protodelim.MarshalTo(packed, part)
		return err
	})
	if err == nil {
		err = packed.Close()
	}
	if err == nil {
		err = pieces.flush()
	}
	adds := &heddlev1.JobSpec{Kind: placeholder.RunKind, Queue: job.Queue, Args: placeholder.JSON(map[string]storedRows{"stored": stored})}
	return &heddlev1.NodeSpec{Name: "add.rows", Node: &heddlev1.NodeSpec_Job{Job: adds}}, err
}

// pieceWriter cuts what is written to it into pieces of one size.
type pieceWriter struct {
	size    int
	store   func(data []byte) error
	pending []byte
}

func (w *pieceWriter) Write(data []byte) (int, error) {
	w.pending = append(w.pending, data...)
	for len(w.pending) > w.size {
		if err := w.store(w.pending[:w.size]); err != nil {
			return 0, err
		}
		w.pending = w.pending[w.size:]
	}
	return len(data), nil
}

// flush stores the last piece.
func (w *pieceWriter) flush() error { return w.store(w.pending) }

// addRows adds the stored rows to their batches. The keys let a later attempt pass over what is already there.
func (r fileRunner) addRows(ctx context.Context, stored storedRows) error {
	copied, err := os.CreateTemp("", "heddle-rows-")
	if err != nil {
		return err
	}
	defer os.Remove(copied.Name())
	defer copied.Close()
	_ = os.Remove(copied.Name()) // Then not even a kill leaves it behind. Windows refuses that.
	if err := r.copyPieces(ctx, stored, copied); err != nil {
		return err
	}
	if _, err := copied.Seek(0, io.SeekStart); err != nil {
		return err
	}
	unpacked, err := gzip.NewReader(copied)
	if err != nil {
		return heddle.NoRetry(fmt.Errorf("stored: %w", err))
	}
	parts, added := bufio.NewReader(unpacked), 0
	for number := 1; ; number++ {
		var part heddlev1.AppendRequest
		err := protodelim.UnmarshalOptions{MaxSize: -1}.UnmarshalFrom(parts, &part)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = workerhook.From(ctx).AppendTo(ctx, part.GetBatch(), strconv.Itoa(number), part.GetGraph())
		}
		if err != nil {
			return unreadable(err)
		}
		added += len(part.GetGraph().GetNodes())
		heddle.Progress(ctx, 0, 0, "added "+english.Count(added, "job"))
	}
}

// copyPieces writes all pieces to a file first, so that the engine need not keep its read open while they are added.
func (r fileRunner) copyPieces(ctx context.Context, stored storedRows, to io.Writer) error {
	found := 0
	for member, err := range pieceKind.ResultsOf(ctx, r.client.Run(heddle.JobInfo(ctx).WorkflowID), stored.Batch) {
		if err != nil {
			return unreadable(err)
		}
		kept, err := pieceKind.ArgsOf(member)
		if err != nil {
			return err
		}
		if _, err := to.Write(kept.Data); err != nil {
			return err
		}
		found++
	}
	if found != stored.Pieces { // The engine skips a large batch in chunks, and only shows the jobs that have ended.
		return fmt.Errorf("cannot load all rows: the batch %s lists only %d of its %d chunks of stored rows", stored.Batch, found, stored.Pieces)
	}
	return nil
}
