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
	rowBytes = 16 << 10
	// The numbers of jobs that share a row are less than this apart.
	rowNodes = 1000
)

// piece is news that is written as a whole. The lines of several jobs make one row.
type piece []model.News

// pieces divides news. The same news make the same pieces, so that a row which comes again is
// recognized.
func pieces(news []model.News) []piece {
	slices.SortStableFunc(news, func(a, b model.News) int {
		return cmp.Or(uid.Compare(a.Job.Workflow, b.Job.Workflow), cmp.Compare(a.GetBatch(), b.GetBatch()), cmp.Compare(a.Job.Node, b.Job.Node))
	})
	var all []piece
	begin, size := 0, 0
	for i, n := range news {
		if i > begin && (size >= rowBytes || !together(news[begin], n)) {
			all = append(all, news[begin:i])
			begin, size = i, 0
		}
		size += bytesOf(n)
	}
	if len(news) > 0 {
		all = append(all, news[begin:])
	}
	return all
}

// together reports whether the lines of two jobs may share a row; a comes first.
func together(a, b model.News) bool {
	return a.Job.Workflow == b.Job.Workflow && a.GetBatch() == b.GetBatch() && b.Job.Node-a.Job.Node < rowNodes && stays(a) && stays(b)
}

// stays reports whether lines are kept for as long as the job: those of later attempts and of
// long logs may have to go.
func stays(n model.News) bool { return !n.GetAgain() && lastOf(n) <= bounds.LogHead+bounds.LogTail }

// lastOf returns the number of the last line; 0: there are none.
func lastOf(n model.News) int64 {
	if len(n.GetChunks()) == 0 {
		return 0
	}
	return n.GetChunks()[len(n.GetChunks())-1].GetLast()
}

func bytesOf(n model.News) (size int) {
	for _, c := range n.GetChunks() {
		size += len(c.GetLines())
	}
	return size
}

// rows are the rows of some pieces.
type rows struct {
	db.StoreLogsParams
	text []byte // of their bodies
}

// add adds the row of a piece. A job that is alone has a row for each chunk: those in the
// middle of a long log may have to go.
func (r *rows) add(p piece) {
	p = slices.DeleteFunc(slices.Clone(p), func(n model.News) bool { return len(n.GetChunks()) == 0 })
	shared := len(p) > 0 && p[0].Job != p[len(p)-1].Job
	// A body is a TellRequest. Those that follow each other are one, with the news of all.
	news := &heddlev1.JobNews{Lease: &heddlev1.HeldLease{}}
	part := &heddlev1.TellRequest{News: []*heddlev1.JobNews{news}}
	begin := -1 // of the row, in r.text
	for _, n := range p {
		for i, c := range n.GetChunks() {
			if begin < 0 || !shared {
				begin = len(r.text)
				r.open(n, c)
			}
			news.Lease.Node, news.Lease.Lease, news.Attempt, news.Chunks = n.Job.Node, n.GetLease().GetLease(), n.GetAttempt(), n.GetChunks()[i:i+1]
			r.text, _ = proto.MarshalOptions{}.MarshalAppend(r.text, part) // it has no texts that could be at fault
			row := len(r.Ids) - 1
			r.LastNodes[row], r.Bodies[row] = n.Job.Node, r.text[begin:]
		}
	}
}

// open adds a row that begins with a chunk, and has no body yet.
func (r *rows) open(n model.News, c *heddlev1.LogChunk) {
	r.Ids, r.Batches, r.Bodies = append(r.Ids, n.Job.Workflow), append(r.Batches, n.GetBatch()), append(r.Bodies, nil)
	r.Nodes, r.LastNodes = append(r.Nodes, n.Job.Node), append(r.LastNodes, n.Job.Node)
	r.Leases = append(r.Leases, int64(n.GetLease().GetLease()))
	r.Firsts, r.Lasts = append(r.Firsts, c.GetFirst()), append(r.Lasts, c.GetLast())
}
