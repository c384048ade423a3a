package sdktest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

// controlRequest has the fields of all calls by which a test controls the simulation.
type controlRequest struct {
	Millis         float64        `json:"millis"`
	Kinds          []string       `json:"kinds"`
	AllowStuck     bool           `json:"allowStuck"`
	AllowUnreached []string       `json:"allowUnreached"`
	Seen           map[string]int `json:"seen"`
}

// controlResponse is the response to each of them.
type controlResponse struct {
	NowMillis int64               `json:"nowMillis"`
	Ran       map[string][][]byte `json:"ran,omitempty"`
}

func (s *simServer) routeControl() {
	s.routeControlCall("release", s.release)
	s.routeControlCall("advance", s.advance)
	s.routeControlCall("crash", s.crash)
	s.routeControlCall("state", func(context.Context, controlRequest) error { return nil })
	s.routeControlCall("drain", func(ctx context.Context, _ controlRequest) error { return s.drain(ctx) })
}

func (s *simServer) routeControlCall(name string, serve func(context.Context, controlRequest) error) {
	s.mux.HandleFunc("POST /sim/"+name, func(w http.ResponseWriter, r *http.Request) {
		var req controlRequest
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&req); err != nil {
			writeRefusal(w, r, fmt.Errorf("%w: %v; send a JSON object with the fields that this release of heddle supports", heddle.ErrInvalid, err))
			return
		}
		var res controlResponse
		err := s.locked(func() error {
			err := serve(r.Context(), req)
			res = s.stateAfter(req.Seen)
			return err
		})
		if err != nil {
			writeRefusal(w, r, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(res) // it fails only if the caller has gone
	})
}

// stateAfter returns the clock and, unless seen is nil, the arguments of the attempts that the caller has not seen.
func (s *simServer) stateAfter(seen map[string]int) controlResponse {
	res := controlResponse{NowMillis: s.e.now.UnixMilli(), Ran: map[string][][]byte{}}
	for kind, calls := range s.e.calls {
		if from := max(seen[kind], 0); seen != nil && from < len(calls) {
			res.Ran[kind] = calls[from:]
		}
	}
	return res
}

// release notes the kinds that the test's workers run from now on, and gives their stuck flows another round.
// It ends all sessions, so that no poll of a stopped worker can take a job.
func (s *simServer) release(_ context.Context, req controlRequest) error {
	for session := range s.sessions {
		s.endSession(session)
	}
	s.handledKinds = req.Kinds
	s.allowsStuck = req.AllowStuck
	for _, name := range req.AllowUnreached {
		s.e.unreached[name] = true
	}
	for _, kind := range req.Kinds {
		s.e.repeatStuck(kind)
	}
	return nil
}

func (s *simServer) drain(ctx context.Context) error {
	return s.drive(ctx, func() error {
		s.e.drain()
		return nil
	})
}

func (s *simServer) advance(ctx context.Context, req controlRequest) error {
	if req.Millis < 0 || req.Millis > float64(never.Milliseconds()) {
		return fmt.Errorf("%w: millis: %v is not between 0 and 100 years; the clock only moves forward", heddle.ErrInvalid, req.Millis)
	}
	return s.drive(ctx, func() error {
		s.e.advance(time.Duration(req.Millis*1000) * time.Microsecond)
		return nil
	})
}

// crash loses the attempt that makes the call, as the death of its worker would.
func (s *simServer) crash(ctx context.Context, _ controlRequest) error {
	a := s.callingAttempt(ctx)
	if a == nil {
		return errors.New("only a running attempt can crash; request the crash from a handler or a step")
	}
	s.endAttempt(a, &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED, Error: ErrWorkerLost.Error(), CutOff: true}, ErrWorkerLost)
	return nil
}
