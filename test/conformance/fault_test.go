package conformance

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protojson"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// fault is what the proxy does to one call.
type fault struct {
	// At is the name of a method, "write" for any call that stores steps or ends, or "grant" for a poll that gets jobs.
	At string
	// Skip is how many such calls pass first.
	Skip int
	// Do is one of the actions in applyFault. At a grant, the engine has had the request already.
	Do string
	// With is the response of the action respond.
	With json.RawMessage
}

// errDropped makes the proxy end a call without a response.
var errDropped = errors.New("dropped")

// nextFault returns the fault that is due at a call, or nil. at is the name of its method, or "grant".
func (j *journal) nextFault(at string) *fault {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.faults) == 0 {
		return nil
	}
	next := &j.faults[0]
	isWrite := at == "Report" || at == "StoreCalls" || at == "StoreSteps" || at == "CancelCalls"
	if next.At != at && (next.At != "write" || !isWrite) {
		return nil
	}
	if next.Skip > 0 {
		next.Skip--
		return nil
	}
	j.faults = j.faults[1:]
	return next
}

// exchange passes a call to the engine, with the fault that is due.
func (p *proxy) exchange(c *call) (*response, error) {
	j := p.stage.journal.Load()
	if p.stage.isLeftOver(c, j) {
		return c.forward(c.context())
	}
	if f := j.nextFault(c.name()); f != nil {
		// The context is not that of the request, which has to arrive even if its actor is killed.
		return p.applyFault(j, f, c, func() (*response, error) { return c.forward(j.ctx) })
	}
	res, err := p.stage.relay.forward(p, c)
	if err != nil || len(leasesOf(res)) == 0 {
		return res, err
	}
	j = p.stage.journal.Load() // the poll may have been waiting since an earlier play
	if f := j.nextFault("grant"); f != nil {
		return p.applyFault(j, f, c, func() (*response, error) { return res, nil })
	}
	return res, nil
}

// isLeftOver reports whether a call only reports on runs of earlier plays, as after a response that was dropped at their end.
// A fault there would hit the current play at an arbitrary moment.
func (s *stage) isLeftOver(c *call, current *journal) bool {
	rounds := roundsOf(c.request)
	for _, r := range rounds {
		run, _ := uuid.FromBytes(r.GetLease().GetWorkflowId()) // a malformed id belongs to no play
		if owner, isKnown := s.journalsByRun.Load(run.String()); !isKnown || owner == current {
			return false
		}
	}
	return len(rounds) > 0
}

func leasesOf(res *response) []*heddlev1.Lease {
	poll, _ := res.message.(*heddlev1.PollResponse)
	return poll.GetLeases()
}

func (p *proxy) applyFault(j *journal, f *fault, c *call, forward func() (*response, error)) (*response, error) {
	j.note("the proxy does %s at %s", f.Do, c.name())
	switch f.Do {
	case "drop-request":
		return nil, errDropped
	case "drop-response":
		_, err := forward()
		return nil, errors.Join(errDropped, err)
	case "repeat":
		if _, err := forward(); err != nil {
			return nil, err
		}
		return forward()
	case "delay": // until the engine has seen a heartbeat that was sent meanwhile
		if err := j.awaitHeartbeats(2); err != nil {
			return nil, err
		}
		return forward()
	case "hang":
		<-c.incoming.Context().Done()
		return nil, errDropped
	case "busy":
		headers := http.Header{"Content-Type": {"application/json"}, "Retry-After": {"1"}}
		return &response{status: http.StatusTooManyRequests, header: headers, body: []byte(`{"code":"resource_exhausted","message":"busy"}`)}, nil
	case "bad-gateway":
		return &response{status: http.StatusBadGateway, header: http.Header{"Content-Type": {"text/html"}}, body: []byte("<h1>Bad Gateway</h1>")}, nil
	case "respond":
		message := newMessage(c.method.Output())
		if err := protojson.Unmarshal(f.With, message); err != nil {
			j.fail(err)
		}
		return c.responseWith(message)
	case "kill-before", "kill-after":
		p.crash(j, func() {
			if f.Do == "kill-after" {
				_, _ = forward() // nobody is left to read the response
			}
		})
	default:
		j.fail(fmt.Errorf("there is no fault %q", f.Do))
	}
	return nil, errDropped
}

// crash kills the actor, calls meanwhile, and starts another. It closes the session, to save the wait for its expiry.
func (p *proxy) crash(j *journal, meanwhile func()) {
	p.crashing.Lock()
	defer p.crashing.Unlock()
	p.actor.Load().kill()
	meanwhile()
	if err := errors.Join(p.closeSession(), p.startActor()); err != nil {
		j.fail(err)
	}
}
