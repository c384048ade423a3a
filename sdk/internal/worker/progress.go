package worker

import (
	"context"
	"log/slog"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/outbox"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

const (
	// tellBytes bounds one request, so that it also comes through a proxy.
	tellBytes = rpc.PartBytes - 16<<10
	// muteTime is how long engines are left alone that do not know of logs.
	muteTime = time.Minute
)

// RecordProgress notes how far the handler is.
func (j *job) RecordProgress(done, total int64, note string) { j.news().Progress(done, total, note) }

// RecordLogLine notes a line that the handler has logged.
func (j *job) RecordLogLine(at time.Time, level slog.Level, text []byte) {
	j.news().Log(at, level, text)
}

// news returns the job's place in the outbox. Most jobs never need one.
func (j *job) news() *outbox.JobBuffer {
	if j.told.Load() == nil {
		j.told.CompareAndSwap(nil, j.s.w.outbox.NewJobBuffer(j.Lease))
	}
	return j.told.Load()
}

// tellAgain tells a new leader how far the running jobs are (w.mu is held).
func (s *session) tellAgain() {
	s.w.outbox.MuteUntil(time.Time{}) // it may be of another release
	for _, j := range s.held {
		if told := j.told.Load(); told != nil {
			told.ResendProgress()
		}
	}
}

// tell sends a request until an engine has stored it or refuses it for good, or ctx ends.
func (w *worker) tell(ctx context.Context, req *heddlev1.TellRequest) {
	for tries := rpc.NewRetries(); ; {
		mended := w.whenMended()
		e := w.endpoint()
		rctx, cancel := context.WithTimeout(ctx, reportLimit)
		res, err := rpc.API(e).Workers.Tell(rctx, connect.NewRequest(req))
		cancel()
		switch {
		case err == nil:
			w.answered(e, res.Header())
			w.outbox.SetFollowed(res.Msg.GetFollowed())
			return
		case ctx.Err() != nil:
			return
		case connect.IsWireError(err) && connect.CodeOf(err) == connect.CodeUnimplemented: // an engine of an earlier release
			w.outbox.MuteUntil(time.Now().Add(muteTime))
			return
		case refuses(err), refused(err):
			w.log.Warn("the engine refuses what jobs have logged", "jobs", len(req.GetNews()), "error", err)
			return
		}
		w.failed(e, err)
		if w.rest(ctx, tries.NextPause(w.cfg.Engines.Count(), err), mended) != nil {
			return
		}
	}
}
