package logs

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Jobs of a batch that log at the same time share rows of about so many bytes: a row costs
	// much more than a line.
	sharedRowBytes = 16 << 10
	// The numbers of jobs that share a row are less than this apart.
	sharedRowNodeSpan = 1000
)

// piece is news that is written as a whole. The lines of several jobs make one row.
type piece []model.News

// splitIntoPieces divides news. The same news make the same pieces, so that a row which comes again is
// recognized.
func splitIntoPieces(news []model.News) []piece {
	slices.SortStableFunc(news, func(a, b model.News) int {
		return cmp.Or(uid.Compare(a.Job.Workflow, b.Job.Workflow), cmp.Compare(a.GetBatch(), b.GetBatch()), cmp.Compare(a.Job.Node, b.Job.Node))
	})
	var all []piece
	begin, size := 0, 0
	for i, n := range news {
		if i > begin && (size >= sharedRowBytes || !canShareRow(news[begin], n)) {
			all = append(all, news[begin:i])
			begin, size = i, 0
		}
		size += lineBytes(n)
	}
	if len(news) > 0 {
		all = append(all, news[begin:])
	}
	return all
}

// canShareRow reports whether the lines of two jobs may share a row; a comes first.
func canShareRow(a, b model.News) bool {
	return a.Job.Workflow == b.Job.Workflow && a.GetBatch() == b.GetBatch() && b.Job.Node-a.Job.Node < sharedRowNodeSpan && isNeverTrimmed(a) && isNeverTrimmed(b)
}

// isNeverTrimmed reports whether lines are kept for as long as the job: those of later attempts and of
// long logs may have to go.
func isNeverTrimmed(n model.News) bool {
	return !n.GetAgain() && lastLineNumber(n) <= bounds.LogHead+bounds.LogTail
}

// lastLineNumber returns the number of the last line; 0: there are none.
func lastLineNumber(n model.News) int64 {
	if len(n.GetChunks()) == 0 {
		return 0
	}
	return n.GetChunks()[len(n.GetChunks())-1].GetLast()
}

func lineBytes(n model.News) (size int) {
	for _, c := range n.GetChunks() {
		size += len(c.GetLines())
	}
	return size
}

// logRows are the rows of some pieces.
type logRows struct {
	db.StoreLogsParams
	buffer []byte // of their bodies
}

// add adds the row of a piece. A job that is alone has a row for each chunk: those in the
// middle of a long log may have to go.
func (r *logRows) add(p piece) {
	p = slices.DeleteFunc(slices.Clone(p), func(n model.News) bool { return len(n.GetChunks()) == 0 })
	shared := len(p) > 0 && p[0].Job != p[len(p)-1].Job
	// A body is a TellRequest. Those that follow each other are one, with the news of all.
	news := &heddlev1.JobNews{Lease: &heddlev1.HeldLease{}}
	part := &heddlev1.TellRequest{News: []*heddlev1.JobNews{news}}
	begin := -1 // of the row, in r.text
	for _, n := range p {
		for i, c := range n.GetChunks() {
			if begin < 0 || !shared {
				begin = len(r.buffer)
				r.beginRow(n, c)
			}
			news.Lease.Node, news.Lease.Lease, news.Attempt, news.Chunks = n.Job.Node, n.GetLease().GetLease(), n.GetAttempt(), n.GetChunks()[i:i+1]
			r.buffer, _ = proto.MarshalOptions{}.MarshalAppend(r.buffer, part) // it has no texts that could be at fault
			row := len(r.Ids) - 1
			r.LastNodes[row], r.Bodies[row] = n.Job.Node, r.buffer[begin:]
		}
	}
}

// beginRow adds a row that begins with a chunk, and has no body yet.
func (r *logRows) beginRow(n model.News, c *heddlev1.LogChunk) {
	r.Ids, r.Batches, r.Bodies = append(r.Ids, n.Job.Workflow), append(r.Batches, n.GetBatch()), append(r.Bodies, nil)
	r.Nodes, r.LastNodes = append(r.Nodes, n.Job.Node), append(r.LastNodes, n.Job.Node)
	r.Leases = append(r.Leases, int64(n.GetLease().GetLease()))
	r.Firsts, r.Lasts = append(r.Firsts, c.GetFirst()), append(r.Lasts, c.GetLast())
}
