package worker

import (
	"context"
	"runtime"
	"slices"
	"sync"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// together sends what handlers store at the same time in one call: what comes while a call is under way
// goes with the next. It tries once. Whoever gets no answer sends its own part alone, as often as it takes.
type together[Q, A any] struct {
	// send makes the call. It returns an answer for each part, or an error.
	send func(ctx context.Context, e *rpc.Engine, session uint64, parts []Q) ([]A, error)

	mu      sync.Mutex
	pending []*part[Q, A]
	flying  bool
}

type part[Q, A any] struct {
	session  uint64
	size     int
	asked    Q
	answer   A
	answered bool
	done     chan struct{}
}

// do sends a part of about so many bytes.
func (t *together[Q, A]) do(ctx context.Context, s *session, asked Q, size int) (answer A, ok bool) {
	if size > reportBytes/4 {
		return answer, false
	}
	p := &part[Q, A]{session: s.id, size: size, asked: asked, done: make(chan struct{})}
	t.mu.Lock()
	t.pending = append(t.pending, p)
	if !t.flying {
		t.flying = true
		go t.fly(s.w)
	}
	t.mu.Unlock()
	select {
	case <-p.done:
		return p.answer, p.answered
	case <-ctx.Done():
		return answer, false
	}
}

// take lets those get on whom the last call has just answered, and returns the next group, all of one session.
func (t *together[Q, A]) take() []*part[Q, A] {
	t.mu.Lock()
	defer t.mu.Unlock()
	for before := -1; len(t.pending) > before && before < MaxReportsPerRequest; {
		before = len(t.pending)
		t.mu.Unlock()
		runtime.Gosched()
		t.mu.Lock()
	}
	n, bytes := 0, 0
	for ; n < min(len(t.pending), MaxReportsPerRequest) && t.pending[n].session == t.pending[0].session; n++ {
		bytes += t.pending[n].size
		if bytes > reportBytes {
			break
		}
	}
	group := t.pending[:n:n]
	t.pending, t.flying = slices.Clone(t.pending[n:]), n > 0
	return group
}

func (t *together[Q, A]) fly(w *worker) {
	pace.GrowStack()
	for group := t.take(); len(group) > 0; group = t.take() {
		asked := make([]Q, len(group))
		for i, p := range group {
			asked[i] = p.asked
		}
		ctx, cancel := context.WithTimeout(w.life, keepLimit)
		// An engine that has gone silent is left when the heartbeats find another one.
		mended := w.whenMended()
		go func() {
			select {
			case <-mended:
				cancel()
			case <-ctx.Done():
			}
		}()
		answers, err := t.send(ctx, w.endpoint(), group[0].session, asked)
		cancel()
		for i, p := range group {
			p.answered = err == nil && len(answers) == len(group)
			if p.answered {
				p.answer = answers[i]
			}
			close(p.done)
		}
	}
}

// sendSteps stores steps, and divides the answer into one for each.
func sendSteps(ctx context.Context, e *rpc.Engine, session uint64, steps []*heddlev1.StepResult) ([]*heddlev1.StoreStepsResponse, error) {
	res, err := rpc.API(e).Workers.StoreSteps(ctx, connect.NewRequest(&heddlev1.StoreStepsRequest{Session: session, Steps: steps}))
	if err != nil {
		return nil, err
	}
	statuses := res.Msg.GetStatuses()
	each := make([]*heddlev1.StoreStepsResponse, len(statuses))
	for i := range each {
		each[i] = &heddlev1.StoreStepsResponse{Statuses: statuses[i : i+1]}
	}
	for _, r := range res.Msg.GetReasons() {
		if i := int(r.GetReport()); i >= 0 && i < len(each) {
			each[i].Reasons = append(each[i].Reasons, r)
		}
	}
	for _, earlier := range res.Msg.GetEarlier() {
		if i := int(earlier.GetStep()); i >= 0 && i < len(each) {
			each[i].Earlier = append(each[i].Earlier, earlier)
		}
	}
	return each, nil
}

func sendRounds(ctx context.Context, e *rpc.Engine, session uint64, rounds []*heddlev1.LeasedRound) ([]*heddlev1.StoredRound, error) {
	res, err := rpc.API(e).Workers.StoreCalls(ctx, connect.NewRequest(&heddlev1.StoreCallsRequest{Session: session, Rounds: rounds}))
	if err != nil {
		return nil, err
	}
	return res.Msg.GetRounds(), nil
}
