// Package dial calls an engine for a person at a command line: once, with an error that says what
// to do. Programs that go on use the SDK, which repeats calls.
package dial

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/network/dialer"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// Target is where to call, and as whom.
type Target struct {
	// Addrs are URLs of engines of one cluster: the first one that is ready gets the calls.
	Addrs []string
	Token string
	// TokenIsLogin says that Token comes from "heddle login".
	TokenIsLogin bool
	// Files with the CA that signed the engine's certificate, and with a certificate of the caller.
	CA, Cert, Key string
	// Verbose gets a line about each call, unless it is nil.
	Verbose io.Writer
	// Say tells the user why a call is taking long, unless it is nil.
	Say func(lines ...string)
	// Payloads encodes and decodes the payloads of calls, unless it is nil.
	Payloads connect.Interceptor
	// Aliases finds the rows that are encrypted with the keys of Payloads.
	Aliases rows.Aliases
}

// Engine has the services of an engine that people call.
type Engine struct {
	Access     heddlev1connect.AccessServiceClient
	Batches    heddlev1connect.BatchServiceClient
	Audit      heddlev1connect.AuditServiceClient
	Cluster    heddlev1connect.ClusterServiceClient
	Flows      heddlev1connect.FlowServiceClient
	Jobs       heddlev1connect.JobServiceClient
	Progress   heddlev1connect.ProgressServiceClient
	Schedules  heddlev1connect.ScheduleServiceClient
	Limits     heddlev1connect.LimitServiceClient
	Kinds      heddlev1connect.KindServiceClient
	Approvals  heddlev1connect.ApprovalServiceClient
	Workflows  heddlev1connect.WorkflowServiceClient
	Sessions   heddlev1connect.SessionServiceClient
	Queues     heddlev1connect.QueueServiceClient
	Operations heddlev1connect.OperationServiceClient
	Live       heddlev1connect.LiveServiceClient
	Stats      heddlev1connect.StatsServiceClient

	// BinaryJobs is Jobs for long searches. It speaks Protobuf, which is several times as fast as the JSON of the others.
	BinaryJobs heddlev1connect.JobServiceClient

	target Target
	at     string
	caller *http.Client
}

// CheckAddr refuses what is not the address of an engine.
func CheckAddr(addr string) error {
	u, err := url.Parse(addr)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("%q is not a URL such as http://localhost:7400", addr)
	}
	return nil
}

// Open checks the target. It does not connect yet.
func (t Target) Open() (*Engine, error) {
	urls := make([]*url.URL, len(t.Addrs))
	for i, addr := range t.Addrs {
		if err := CheckAddr(addr); err != nil {
			return nil, fmt.Errorf("--engine: %w", err)
		}
		urls[i], _ = url.Parse(strings.TrimRight(addr, "/"))
	}
	if strings.ContainsFunc(t.Token, unicode.IsControl) {
		return nil, errors.New("--token: contains a line break or another control character; remove it")
	}
	config, err := t.tls()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		TLSClientConfig: config, IdleConnTimeout: idleTime, Proxy: http.ProxyFromEnvironment,
		DialContext: dialer.Dialer{Timeout: dialTime}.DialContext,
	}
	caller := &http.Client{Transport: &firstReached{urls: urls, next: transport}, CheckRedirect: refuseRedirect}
	interceptors := connect.WithInterceptors(t.Payloads, t.repeatWhileUpdating(), t.interceptor())
	// Answers in JSON have arguments and results as text.
	options := []connect.ClientOption{connect.WithProtoJSON(), interceptors}
	at := urls[0].String()
	return &Engine{
		Access:     heddlev1connect.NewAccessServiceClient(caller, at, options...),
		Batches:    heddlev1connect.NewBatchServiceClient(caller, at, options...),
		Audit:      heddlev1connect.NewAuditServiceClient(caller, at, options...),
		Cluster:    heddlev1connect.NewClusterServiceClient(caller, at, options...),
		Flows:      heddlev1connect.NewFlowServiceClient(caller, at, options...),
		Jobs:       heddlev1connect.NewJobServiceClient(caller, at, options...),
		Progress:   heddlev1connect.NewProgressServiceClient(caller, at, options...),
		Schedules:  heddlev1connect.NewScheduleServiceClient(caller, at, options...),
		Limits:     heddlev1connect.NewLimitServiceClient(caller, at, options...),
		Kinds:      heddlev1connect.NewKindServiceClient(caller, at, options...),
		Approvals:  heddlev1connect.NewApprovalServiceClient(caller, at, options...),
		Workflows:  heddlev1connect.NewWorkflowServiceClient(caller, at, options...),
		Stats:      heddlev1connect.NewStatsServiceClient(caller, at, options...),
		Live:       heddlev1connect.NewLiveServiceClient(caller, at, options...),
		Operations: heddlev1connect.NewOperationServiceClient(caller, at, options...),
		Queues:     heddlev1connect.NewQueueServiceClient(caller, at, options...),
		Sessions:   heddlev1connect.NewSessionServiceClient(caller, at, options...),
		BinaryJobs: heddlev1connect.NewJobServiceClient(caller, at, interceptors),
		target:     t, at: at, caller: caller,
	}, nil
}

// Aliases returns the names that an encrypted row with an ID may have.
func (e *Engine) Aliases(id string) []string { return e.target.Aliases.All(id) }

// Connection returns what another client, such as the SDK's, needs to call the same engine
// as the same caller.
func (e *Engine) Connection() (addr string, caller *http.Client, interceptors []connect.Interceptor) {
	return e.at, e.caller, []connect.Interceptor{e.target.Payloads, e.target.interceptor()}
}

const (
	dialTime  = 5 * time.Second // for an address to accept a connection
	probeTime = 2 * time.Second // for one of several engines to respond to a health check
	// idleTime is how long a connection is kept. Calls in quick succession share one. A later call opens a new one,
	// and so finds out whether another address has to be tried.
	idleTime   = 200 * time.Millisecond
	answerTime = 30 * time.Second // for an engine to answer a call
)

func (t Target) tls() (*tls.Config, error) {
	config := &tls.Config{}
	if t.CA != "" {
		pem, err := os.ReadFile(t.CA)
		if err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--tls-ca: there is no PEM certificate in %s", t.CA)
		}
	}
	if t.Cert != "" || t.Key != "" {
		cert, err := tls.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, fmt.Errorf("--tls-cert, --tls-key: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	return config, nil
}

var errRedirect = errors.New("the server redirects")

// refuseRedirect: the call would arrive as a GET there.
func refuseRedirect(to *http.Request, via []*http.Request) error {
	base := strings.TrimSuffix(to.URL.String(), procedure(via[0].URL.Path))
	return fmt.Errorf("%w to %s; use that address in --engine", errRedirect, base)
}

// procedure is the end of a path that names what is called: "/service/method".
func procedure(path string) string {
	service := strings.LastIndexByte(path[:max(strings.LastIndexByte(path, '/'), 0)], '/')
	return path[max(service, 0):]
}

// maxUpdateTries is how often a request is sent while the engine is updating a large run. The engine waits for ten seconds each time.
const maxUpdateTries = 30

// repeatWhileUpdating repeats a request that has waited in vain for an earlier change to a large run.
func (t Target) repeatWhileUpdating() connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			for try := 1; ; try++ {
				res, err := next(ctx, req)
				refusal, isRefused := errors.AsType[*connect.Error](err)
				if !isRefused || refusal.Meta().Get(header.BeingUpdated) == "" || try == maxUpdateTries {
					return res, err
				}
				if try == 1 && t.Say != nil {
					t.Say("waiting for the engine to finish an earlier change to a large run")
				}
			}
		}
	}
}

// interceptor sends the token and, if that is wanted, tells of each call.
func (t Target) interceptor() connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if t.Token != "" {
				req.Header().Set("Authorization", "Bearer "+t.Token)
			}
			ctx, cancel := context.WithTimeout(ctx, answerTime)
			defer cancel()
			began := time.Now()
			res, err := next(ctx, req)
			if ctx.Err() == nil && broken(err) {
				err = connect.NewError(connect.CodeUnavailable, cmp.Or(errors.Unwrap(err), err))
			}
			if t.Verbose != nil {
				how := "ok"
				if err != nil {
					how = connect.CodeOf(err).String()
				}
				name := strings.TrimPrefix(req.Spec().Procedure, "/heddle.v1.")
				fmt.Fprintf(t.Verbose, "%s: %s after %s\n", name, how, time.Since(began).Round(time.Millisecond))
			}
			return res, err
		}
	}
}

// firstReached sends a request to the first address at which an engine is ready, or else to one at which an engine is running.
type firstReached struct {
	urls []*url.URL
	next http.RoundTripper
	good atomic.Int64 // the one that accepted the last request
	// responded is true if the last request got a response other than "unavailable".
	responded atomic.Bool
}

func (f *firstReached) RoundTrip(req *http.Request) (*http.Response, error) {
	path := strings.TrimPrefix(req.URL.Path, f.urls[0].Path)
	current := int(f.good.Load())
	if !f.responded.Load() {
		current = f.bestOf(req.Context(), current, nil)
	}
	failed := map[int]bool{}
	for tried := 1; ; tried++ {
		f.good.Store(int64(current))
		u := f.urls[current]
		to := req.Clone(req.Context())
		to.URL.Scheme, to.URL.Host, to.URL.Path, to.Host = u.Scheme, u.Host, u.Path+path, ""
		if tried > 1 && req.GetBody != nil {
			var err error
			to.Body, err = req.GetBody()
			if err != nil {
				return nil, err
			}
		}
		res, err := f.next.RoundTrip(to)
		f.responded.Store(err == nil && res.StatusCode != http.StatusServiceUnavailable)
		if tried == len(f.urls) || req.Context().Err() != nil {
			return res, err
		}
		var dial *net.OpError
		if err == nil && req.GetBody != nil && notRunning(res) {
			_ = res.Body.Close()
		} else if !errors.As(err, &dial) || dial.Op != "dial" {
			return res, err
		}
		failed[current] = true
		current = f.bestOf(req.Context(), current, failed)
	}
}

// readiness is the result of an engine's readiness check. Higher is better.
type readiness int

const (
	engineSilent readiness = iota
	engineUnready
	engineReady
)

// bestOf returns the first address with the best readiness, beginning at first and omitting those that have failed. An engine that is
// frozen or has lost Postgres still accepts connections, and a request that was sent to it cannot be sent elsewhere, because it may yet take effect.
func (f *firstReached) bestOf(ctx context.Context, first int, failed map[int]bool) int {
	var candidates []int
	for offset := range f.urls {
		if i := (first + offset) % len(f.urls); !failed[i] {
			candidates = append(candidates, i)
		}
	}
	best, bestReadiness := candidates[0], engineSilent
	for n, i := range candidates {
		if n == len(candidates)-1 && bestReadiness == engineSilent {
			return i // it cannot be worse than the others
		}
		found := f.probe(ctx, f.urls[i])
		if found == engineReady {
			return i
		}
		if found > bestReadiness {
			best, bestReadiness = i, found
		}
	}
	return best
}

// probe checks an engine's readiness. An error other than a timeout counts as ready, so that the request itself reports it.
func (f *firstReached) probe(ctx context.Context, engine *url.URL) readiness {
	probeCtx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	req, err := http.NewRequestWithContext(probeCtx, http.MethodGet, engine.JoinPath("readyz").String(), nil)
	if err != nil {
		return engineReady
	}
	res, err := f.next.RoundTrip(req)
	if err != nil {
		if probeCtx.Err() != nil {
			return engineSilent
		}
		return engineReady
	}
	_ = res.Body.Close()
	if res.StatusCode == http.StatusServiceUnavailable {
		return engineUnready
	}
	return engineReady
}

// notRunning reports whether an engine has refused a call because it is starting or has stopped.
// The answer can still be read.
func notRunning(res *http.Response) bool {
	if res.StatusCode != http.StatusServiceUnavailable {
		return false
	}
	body := bufio.NewReader(res.Body)
	res.Body = struct {
		io.Reader
		io.Closer
	}{body, res.Body}
	begin, _ := body.Peek(200) // a shorter answer is returned with an error
	return strings.Contains(string(begin), "the engine is not running")
}
