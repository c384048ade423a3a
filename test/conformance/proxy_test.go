package conformance

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// shortTTL is what actors are told about their sessions, so that they send heartbeats often. Most engines of the suite
// wait far longer, so that a machine that stalls loses no session.
const shortTTL = 3 * time.Second

// proxy stands between one actor and the engines, with a server for each engine. It outlives the actor's processes.
type proxy struct {
	stage   *stage
	program program
	servers []*httptest.Server
	actor   atomic.Pointer[process]
	lacks   []string

	session   atomic.Uint64 // that of the actor's newest poll
	lastGrant atomic.Uint64 // the number of the last poll that has got jobs
	polls     sync.Map      // has the session and the number of every poll
	reports   atomic.Int64  // the calls of Report that the engine has not yet answered
	crashing  sync.Mutex    // held while a fault replaces the actor
}

func newProxy(s *stage, actor program) *proxy {
	p := &proxy{stage: s, program: actor}
	for _, engine := range s.engines.urls {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.serve(w, r, engine) }))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		p.servers = append(p.servers, server)
	}
	return p
}

// startActor starts a process, and waits for its first line.
func (p *proxy) startActor() error {
	var urls []string
	for _, server := range p.servers {
		urls = append(urls, server.URL)
	}
	s := p.stage
	actor, err := startProcess(p.program, []string{
		"HEDDLE_ENGINE=" + strings.Join(urls, ","),
		"HEDDLE_TOKEN=",
		"ACTOR_QUEUE=" + s.queue,
		"ACTOR_SLOTS=" + strconv.Itoa(cmp.Or(s.setup.Slots, 20)),
		"ACTOR_STOP_MS=" + strconv.Itoa(cmp.Or(s.setup.StopMs, 3_600_000)),
		"ACTOR_KEYS=" + s.setup.KeyFile,
	}, s.journal.Load)
	if err != nil {
		return err
	}
	p.actor.Store(actor)
	ctx := s.journal.Load().ctx
	select {
	case p.lacks = <-actor.lacks:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the first line of %q: %w", p.program.command, context.Cause(ctx))
	}
}

// settledActor returns the process once no fault is replacing it. It is nil if none has started.
func (p *proxy) settledActor() *process {
	p.crashing.Lock()
	defer p.crashing.Unlock()
	return p.actor.Load()
}

func (p *proxy) close() {
	if actor := p.settledActor(); actor != nil {
		actor.kill()
	}
	for _, server := range p.servers {
		server.Config.Close()
	}
}

// closeSession closes the actor's session without its knowledge.
func (p *proxy) closeSession() error {
	_, err := p.stage.callEngine("WorkerService/CloseSession", object{"session": p.session.Load()})
	return err
}

func (p *proxy) serve(w http.ResponseWriter, r *http.Request, engine string) {
	method := methodAt(r.URL.Path)
	if method == nil {
		http.NotFound(w, r)
		return
	}
	c, err := readCall(r, method, engine)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	p.observeRequest(c)
	res, err := p.exchangeInOrder(c)
	if err == nil {
		p.observeResponse(c, res)
		res, err = p.withShortLimits(c, res)
	}
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), res.header)
	w.WriteHeader(res.status)
	_, _ = w.Write(res.body) // the actor may have given up
}

// exchangeInOrder keeps a slow engine from changing the outcome of a stop. A worker that has waited long enough for its
// reports closes its session. If that call overtook them, the engine would put the finished jobs back into their queue.
func (p *proxy) exchangeInOrder(c *call) (*response, error) {
	switch c.name() {
	case "Report":
		p.reports.Add(1)
		defer p.reports.Add(-1)
	case "CloseSession":
		if actor := p.actor.Load(); actor != nil && actor.mayHaveGivenUp() {
			if err := p.stage.journal.Load().poll(func() bool { return p.reports.Load() == 0 }); err != nil {
				return nil, err
			}
		}
	}
	return p.exchange(c)
}

// observeRequest records a request, and checks the rules that hold in every case.
func (p *proxy) observeRequest(c *call) {
	j := p.stage.journal.Load()
	switch request := c.request.(type) {
	case *heddlev1.HeartbeatRequest:
		return
	case *heddlev1.PollRequest:
		p.session.Store(request.GetSession())
		if _, isRepeated := p.polls.LoadOrStore([2]uint64{request.GetSession(), request.GetPoll()}, true); isRepeated {
			j.fail(fmt.Errorf("the actor has used the poll number %d twice", request.GetPoll()))
		}
		return
	case *heddlev1.ReportRequest:
		for _, report := range request.GetReports() {
			if slices.Contains(report.GetErrorCodes(), errcode.Declined) {
				j.locked(func() { j.declines = append(j.declines, report) })
			}
		}
	}
	j.note("%s calls %s %s", p.program.name, c.name(), textOf(c.request))
	binary, _ := proto.Marshal(c.request) // it was decoded, so it can be encoded
	if j.secret != "" && bytes.Contains(binary, []byte(j.secret)) {
		j.fail(fmt.Errorf("the actor has sent %q to %s without encrypting it", j.secret, c.name()))
	}
	j.locked(func() { j.rounds = append(j.rounds, roundsOf(c.request)...) })
}

func roundsOf(request proto.Message) (rounds []*heddlev1.LeasedRound) {
	switch request := request.(type) {
	case *heddlev1.StoreCallsRequest:
		return request.GetRounds()
	case *heddlev1.ReportRequest:
		for _, report := range request.GetReports() {
			lease := &heddlev1.HeldLease{WorkflowId: report.GetWorkflowId(), Node: report.GetNode()}
			rounds = append(rounds, &heddlev1.LeasedRound{Lease: lease, Round: report.GetRound()})
		}
	}
	return rounds
}

func (p *proxy) observeResponse(c *call, res *response) {
	j := p.stage.journal.Load()
	if res.status == http.StatusOK {
		j.locked(func() { j.answered[c.name()]++ })
	}
	isRoutine := false
	switch message := res.message.(type) {
	case *heddlev1.PollResponse:
		isRoutine = len(message.GetLeases()) == 0
		if poll, _ := c.request.(*heddlev1.PollRequest); !isRoutine {
			p.lastGrant.Store(poll.GetPoll())
		}
	case *heddlev1.HeartbeatResponse:
		isRoutine = len(message.GetCancel())+len(message.GetLost()) == 0 && !message.GetReopen() && !message.GetDrain()
		if heartbeat, _ := c.request.(*heddlev1.HeartbeatRequest); !message.GetReopen() {
			j.locked(func() { j.pollsClosed = max(j.pollsClosed, heartbeat.GetPollsClosed()) })
		}
	}
	if !isRoutine {
		j.note("%s gets from %s %v", p.program.name, c.name(), res)
	}
}

// withShortLimits replaces the TTL and the timeouts in a response, and removes the leader's address.
func (p *proxy) withShortLimits(c *call, res *response) (*response, error) {
	switch message := res.message.(type) {
	case *heddlev1.OpenSessionResponse:
		message.Ttl = durationpb.New(shortTTL)
		message.Leader = ""
	case *heddlev1.HeartbeatResponse:
		message.Ttl = durationpb.New(shortTTL)
	case *heddlev1.PollResponse:
		timeout := time.Duration(p.stage.setup.TimeoutMs) * time.Millisecond
		if timeout == 0 {
			return res, nil
		}
		for _, lease := range message.GetLeases() {
			lease.Options = cmp.Or(lease.Options, &heddlev1.JobOptions{})
			lease.Options.Timeout = durationpb.New(timeout)
		}
	default:
		return res, nil
	}
	return c.responseWith(res.message)
}
