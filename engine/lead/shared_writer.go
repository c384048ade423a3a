package lead

import (
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/concurrency/group"
)

// One shared transaction has at most maxGroupRequests requests. It gets no more once it has maxGroupBytes.
const (
	maxGroupRequests = 1000
	maxGroupBytes    = 8 << 20
)

// sharedWriter lets concurrent callers share transactions. The requests that arrive while one transaction is
// running go into the next. It has a goroutine while there are requests to write.
type sharedWriter[Req, Res any] struct {
	queue group.Queue[*sharedWrite[Req, Res]]
}

// sharedWrite is the request of one caller. result and err are valid once done is closed.
type sharedWrite[Req, Res any] struct {
	request Req
	size    int
	result  Res
	err     error
	done    chan struct{}
}

// Size implements group.Item.
func (w *sharedWrite[Req, Res]) Size() int { return w.size }

// write writes a request of about size bytes, together with those of other callers, and waits for its result.
// All callers must pass the same writeTx, which runs one transaction and returns a result for each request.
func (s *sharedWriter[Req, Res]) write(request Req, size int, writeTx func([]Req) ([]Res, error)) (Res, error) {
	w := &sharedWrite[Req, Res]{request: request, size: size, done: make(chan struct{})}
	if s.queue.Add(w) {
		go s.writeLoop(writeTx)
	}
	<-w.done
	return w.result, w.err
}

// writeLoop writes group after group, until no request is waiting.
func (s *sharedWriter[Req, Res]) writeLoop(writeTx func([]Req) ([]Res, error)) {
	s.queue.Drain(s.groupLen, func(writes []*sharedWrite[Req, Res]) { writeGroup(writes, writeTx) })
}

// groupLen returns how many of the pending requests go into the next transaction.
func (*sharedWriter[Req, Res]) groupLen(pending []*sharedWrite[Req, Res]) int {
	n, bytes := 0, 0
	for ; n < min(len(pending), maxGroupRequests) && bytes < maxGroupBytes; n++ {
		bytes += pending[n].size
	}
	return n
}

// writeGroup writes a group and releases its callers. A request whose data the database refuses fails alone.
func writeGroup[Req, Res any](writes []*sharedWrite[Req, Res], writeTx func([]Req) ([]Res, error)) {
	// writePart only returns errors of the data. It gives any other error to the callers of its part, so that the
	// other parts are still tried.
	writePart := func(part []*sharedWrite[Req, Res]) error {
		requests := make([]Req, len(part))
		for i, w := range part {
			requests[i] = w.request
		}
		results, err := writeTx(requests)
		if pg.MayConcernOneRow(err) {
			return err
		}
		for i, w := range part {
			w.err = err
			if err == nil {
				w.result = results[i]
			}
			close(w.done)
		}
		return nil
	}
	_ = group.Bisect(writes, writePart, pg.MayConcernOneRow, func(faulty *sharedWrite[Req, Res], err error) error {
		faulty.err = err
		close(faulty.done)
		return nil
	})
}
