package logs

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Jobs of a batch that log at the same time share a row, until it has sharedRowBytes of lines. A row costs much more
	// than a line.
	sharedRowBytes = 16 << 10
	// The node numbers of jobs that share a row differ by less than sharedRowNodeSpan. That bounds the search for the
	// rows of one job.
	sharedRowNodeSpan = 1000
)

// piece is the news of one job, or of several jobs that share a row. It is written or dropped as a whole.
type piece []model.News

// splitIntoPieces sorts news in place, and divides them into pieces. The same news always give the same pieces, so
// that the database recognizes the rows of a repeated request.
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

// canShareRow reports whether the lines of two jobs may share a row. a must sort before b.
func canShareRow(a, b model.News) bool {
	return a.Job.Workflow == b.Job.Workflow && a.GetBatch() == b.GetBatch() && b.Job.Node-a.Job.Node < sharedRowNodeSpan && isNeverTrimmed(a) && isNeverTrimmed(b)
}

// isNeverTrimmed reports whether the lines of n are kept for as long as their job. Lines of later attempts and of
// long logs may be deleted earlier, so they need rows of their own.
func isNeverTrimmed(n model.News) bool {
	return !n.GetAgain() && lastLineNumber(n) <= bounds.LogHead+bounds.LogTail
}

// lastLineNumber returns the number of the last line of n, or 0 if n has no lines.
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

// logRows collects the rows of job_logs that one transaction inserts.
type logRows struct {
	db.StoreLogsParams
	buffer []byte // holds the bodies of all rows
}

// add adds the rows of a piece. Several jobs get one row together. A single job gets a row for each chunk, so that
// the middle of a long log can be deleted.
func (r *logRows) add(p piece) {
	p = slices.DeleteFunc(slices.Clone(p), func(n model.News) bool { return len(n.GetChunks()) == 0 })
	shared := len(p) > 0 && p[0].Job != p[len(p)-1].Job
	// The body of a row is an encoded TellRequest. Protobuf reads several of them in a row as one with all their news,
	// so each chunk is encoded alone and appended.
	news := &heddlev1.JobNews{Lease: &heddlev1.HeldLease{}}
	part := &heddlev1.TellRequest{News: []*heddlev1.JobNews{news}}
	begin := -1 // where the current row begins in r.buffer
	for _, n := range p {
		for i, c := range n.GetChunks() {
			if begin < 0 || !shared {
				begin = len(r.buffer)
				r.beginRow(n, c)
			}
			news.Lease.Node = n.Job.Node
			news.Lease.Lease = n.GetLease().GetLease()
			news.Attempt = n.GetAttempt()
			news.Chunks = n.GetChunks()[i : i+1]
			r.buffer, _ = proto.MarshalOptions{}.MarshalAppend(r.buffer, part) // only invalid UTF-8 could fail, and part has no strings
			row := len(r.Ids) - 1
			r.LastNodes[row], r.Bodies[row] = n.Job.Node, r.buffer[begin:]
		}
	}
}

// beginRow adds a row that begins with a chunk, and has no body yet.
func (r *logRows) beginRow(n model.News, c *heddlev1.LogChunk) {
	r.Ids = append(r.Ids, n.Job.Workflow)
	r.Batches = append(r.Batches, n.GetBatch())
	r.Bodies = append(r.Bodies, nil)
	r.Nodes = append(r.Nodes, n.Job.Node)
	r.LastNodes = append(r.LastNodes, n.Job.Node)
	r.Leases = append(r.Leases, int64(n.GetLease().GetLease()))
	r.Firsts = append(r.Firsts, c.GetFirst())
	r.Lasts = append(r.Lasts, c.GetLast())
}
