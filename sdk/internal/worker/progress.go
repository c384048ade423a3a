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
	// maxTellBytes is small enough for a request with progress and logs to pass a proxy in one part.
	maxTellBytes = rpc.PartBytes - 16<<10
)

// RecordProgress implements attempt.Backend.
func (j *job) RecordProgress(done, total int64, note string) { j.buffer().Progress(done, total, note) }

// RecordLogLine implements attempt.Backend.
func (j *job) RecordLogLine(at time.Time, level slog.Level, text []byte) {
	j.buffer().Log(at, level, text)
}

// buffer returns the job's buffer in the outbox. It is made on the first call, because most jobs never need one.
func (j *job) buffer() *outbox.JobBuffer {
	if j.outboxBuffer.Load() == nil {
		j.outboxBuffer.CompareAndSwap(nil, j.session.w.outbox.NewJobBuffer(j.Lease))
	}
	return j.outboxBuffer.Load()
}

// resendProgress sends the progress of the running jobs to a new leader. The caller holds w.mu.
func (s *session) resendProgress() {
	for _, j := range s.leased {
		if buffer := j.outboxBuffer.Load(); buffer != nil {
			buffer.ResendProgress()
		}
	}
}

// sendNews sends progress and logs from the outbox, until an engine has stored them or refuses them for good, or ctx ends.
func (w *worker) sendNews(ctx context.Context, req *heddlev1.TellRequest) {
	for retries := rpc.NewRetries(); ; {
		reconnected := w.untilReconnected().Done()
		e := w.currentEngine()
		callCtx, cancel := context.WithTimeout(ctx, reportTimeout)
		res, err := rpc.API(e).Workers.Tell(callCtx, connect.NewRequest(req))
		cancel()
		switch {
		case err == nil:
			w.noteResponse(e, res.Header())
			w.outbox.SetFollowed(res.Msg.GetFollowed())
			if refused := res.Msg.GetReasons(); len(refused) > 0 {
				w.log.Warn("the engine rejected job log lines", "jobs", len(refused), "error", refused[0].GetText())
			}
			return
		case ctx.Err() != nil:
			return
		case isRefusal(err), isContentRefused(err):
			w.log.Warn("the engine rejected job log lines", "jobs", len(req.GetNews()), "error", err)
			return
		}
		w.noteFailure(e, err)
		if w.pauseBeforeRetry(ctx, retries.NextPause(w.cfg.Engines.Count(), err), reconnected) != nil {
			return
		}
	}
}
