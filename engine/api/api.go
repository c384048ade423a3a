package api

import (
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/intake"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// New returns the handler of the whole API. It speaks HTTP/1.1 and HTTP/2. gRPC needs HTTP/2, so
// a server without TLS must allow that unencrypted.
func New(config Config, deps Deps) (http.Handler, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	mux := http.NewServeMux()
	router := withRouting(mux, config, deps)
	registerServices(mux, withAudit(withAuditedCaller(router), deps.Audit), config, deps)
	if err := registerPlainHTTP(mux, config, deps); err != nil {
		return nil, err
	}
	handler := withMiddleware(router, config, deps)
	if config.Prefix == "" {
		return handler, nil
	}
	prefixed := http.NewServeMux()
	prefixed.Handle(config.Prefix+"/", http.StripPrefix(config.Prefix, handler))
	return prefixed, nil
}

// withRouting sends the calls that need the leader there, and all others to the services.
func withRouting(services http.Handler, config Config, deps Deps) http.Handler {
	handler := withWaitingClient(services)
	if deps.Routing.Leadership == nil {
		return handler
	}
	return newForwarder(handler, config, deps.Routing)
}

// withMiddleware puts before the router the handlers that a request has to pass. They are added
// from the inside out, so a request meets the last one first.
func withMiddleware(handler http.Handler, config Config, deps Deps) http.Handler {
	limited := newIntake(handler, config)
	handler = newBadCallHandler(limited)
	if deps.Parts != nil {
		handler = &intake.Joiner{Next: handler, Intake: limited, Parts: deps.Parts, UnknownMethodError: unknownMethodError, Logger: config.Logger}
	}
	handler = withAuditedCaller(handler)
	withGate := handler
	if config.Gate != nil {
		withGate = config.Gate.Wrap(endWithToken(handler, config.Gate))
	}
	handler = &readTokenHandler{
		withGate:       withGate,
		withoutGate:    handler,
		logs:           deps.Logs,
		allowedOrigins: config.AllowOrigins,
		errorWriter:    connect.NewErrorWriter(),
	}
	return withAudit(withMountPoint(handler), deps.Audit)
}

// minCompressedBytes is the size from which responses to clients are compressed.
const minCompressedBytes = 1 << 10

// registerServices adds the RPC services to mux. router takes the calls that handlers make for their callers.
func registerServices(mux *http.ServeMux, router http.Handler, config Config, deps Deps) {
	outerInterceptors := slices.Clip(config.Interceptors)
	if deps.Audit != nil {
		outerInterceptors = slices.Concat([]connect.Interceptor{auditInterceptor{}}, outerInterceptors)
	}
	if config.Gate != nil {
		outerInterceptors = append(outerInterceptors, authorizer{config.Gate})
	}
	waits := newWaitReads()
	reach := reachGuard{claims: queuedClaims{deps.Claims, waits.mainPool}, reader: deps.Reader, owners: deps.Owners}
	common := connect.WithHandlerOptions(
		connect.WithRecover(panicHandler(config.Logger)),
		connect.WithInterceptors(outerInterceptors...),
		connect.WithInterceptors(errorInterceptor{config.Logger}, joinedRunInterceptor{}, reach, notificationGuard{deps.Views}),
		connect.WithReadMaxBytes(config.MaxRequest),
		connect.WithCodec(strictJSONCodec{"json"}),
		connect.WithCodec(strictJSONCodec{"json; charset=utf-8"}),
	)
	forClients := connect.WithHandlerOptions(common, connect.WithCodec(binaryCodec{strictBinaryDecoder}),
		connect.WithCompressMinBytes(minCompressedBytes), connect.WithInterceptors(commandNotifier(deps.Live)))
	// Workers and other engines are nearby and get many responses, so compression would cost more time than it saves.
	// During a rolling upgrade they may be newer than this engine, so a field that it does not know is no reason to refuse them.
	forWorkersAndPeers := connect.WithHandlerOptions(common, connect.WithCodec(binaryCodec{binaryDecoder}), connect.WithCompressMinBytes(math.MaxInt))

	ownership := ownershipGuard{deps.Owners}
	followed := &followedWorkflows{}
	workflows := &workflowService{
		limits:    config.Limits,
		ownership: ownership,
		reach:     reach,
		errors:    errorInterceptor{config.Logger},
		scheduler: deps.Scheduler,
		reader:    deps.Reader,
		ids:       deps.IDs,
		views:     deps.Views,
		submitter: deps.Submitter,
		commander: deps.Commander,
		flows:     deps.Flows,
		ends:      deps.Ends,
		series:    deps.Series,
		waits:     waits,
		watcher:   deps.Watcher,
	}
	jobs := &jobService{
		limits:          config.Limits,
		reader:          deps.Reader,
		views:           deps.Views,
		backlogs:        deps.Backlogs,
		scheduler:       deps.Scheduler,
		commander:       deps.Commander,
		schedules:       deps.Schedules,
		waitingHandlers: &workflows.waitingHandlers,
	}
	batches := &batchService{deps.Views, deps.Backlogs, deps.Scheduler, jobs}
	workflows.campaigns = &campaigns{workflows: workflows, jobs: jobs, batches: batches, gate: config.Gate, router: router}
	jobs.campaigns = workflows.campaigns
	progress := &progressService{
		workflows: workflows,
		logs:      deps.Logs,
		followed:  followed,
		scheduler: deps.Scheduler,
		news:      deps.News,
		watcher:   deps.Watcher,
	}
	workers := &workerService{
		limits:     config.Limits,
		sessionTTL: config.SessionTTL,
		ownership:  ownership,
		followed:   followed,
		scheduler:  deps.Scheduler,
		completer:  deps.Completer,
		reader:     deps.Reader,
		steps:      deps.Steps,
		flows:      deps.Flows,
		commander:  deps.Commander,
		logs:       deps.Logs,
		leadership: deps.Routing.Leadership,

		hidesPayloads: config.HidePayloads,
	}
	mux.Handle(rpc.NewWorkflowServiceHandler(workflows, forClients))
	mux.Handle(rpc.NewJobServiceHandler(jobs, forClients))
	mux.Handle(rpc.NewProgressServiceHandler(progress, forClients))
	mux.Handle(rpc.NewWorkerServiceHandler(workers, forWorkersAndPeers))
	mux.Handle(rpc.NewAccessServiceHandler(&accessService{gate: config.Gate, sso: config.SSO, dev: config.Dev, hasLevel: deps.HasLevel}, forClients))
	mux.Handle(rpc.NewApprovalServiceHandler(&approvalService{workflows, deps.Views, config.PublicURL, config.HidePayloads}, forClients))
	mux.Handle(rpc.NewAuditServiceHandler(&auditService{deps.Views, deps.Audit}, forClients))
	mux.Handle(rpc.NewBatchServiceHandler(batches, forClients))
	mux.Handle(rpc.NewFlowServiceHandler(&flowService{deps.Views, deps.Flows, deps.Commander, config.Limits}, forClients))
	mux.Handle(rpc.NewKindServiceHandler(&kindService{deps.Kinds, config.Limits}, forClients))
	mux.Handle(rpc.NewLimitServiceHandler(&limitService{deps.Limits, deps.Backlogs}, forClients))
	mux.Handle(rpc.NewLiveServiceHandler(&liveService{deps.Live, deps.Cluster}, forClients))
	mux.Handle(rpc.NewOperationServiceHandler(&operationService{deps.Operations, workflows, jobs}, forClients))
	mux.Handle(rpc.NewQueueServiceHandler(&queueService{deps.Reader, deps.Scheduler, deps.Commander}, forClients))
	mux.Handle(rpc.NewScheduleServiceHandler(&scheduleService{deps.Schedules, config.Limits, reach, deps.Views}, forClients))
	mux.Handle(rpc.NewSessionServiceHandler(&sessionService{deps.Sessions, deps.Commander}, forClients))
	mux.Handle(rpc.NewStatsServiceHandler(&statsService{deps.Views}, forClients))
	if deps.Cluster != nil {
		mux.Handle(rpc.NewClusterServiceHandler(&clusterService{cluster: deps.Cluster, commander: deps.Commander}, forClients))
		path, peers := rpc.NewPeerServiceHandler(&peerService{deps.Cluster, deps.Commander, config.Limits, deps.Kinds}, forWorkersAndPeers)
		mux.Handle(path, withPeerCertificate(peers))
	}
	registerReflection(mux, connect.WithInterceptors(outerInterceptors...))
}

// registerReflection adds gRPC's reflection service, by which tools such as grpcurl find the
// methods. It leaves out the PeerService, which is only for engines.
func registerReflection(mux *http.ServeMux, option connect.HandlerOption) {
	reflector := grpcreflect.NewStaticReflector(
		rpc.WorkflowServiceName, rpc.WorkerServiceName, rpc.QueueServiceName, rpc.JobServiceName,
		rpc.ClusterServiceName, rpc.BatchServiceName, rpc.StatsServiceName, rpc.LiveServiceName,
		rpc.SessionServiceName, rpc.OperationServiceName, rpc.ScheduleServiceName, rpc.LimitServiceName,
		rpc.ApprovalServiceName, rpc.ProgressServiceName, rpc.AccessServiceName, rpc.FlowServiceName,
		rpc.AuditServiceName, rpc.KindServiceName,
	)
	mux.Handle(grpcreflect.NewHandlerV1(reflector, option))
	mux.Handle(grpcreflect.NewHandlerV1Alpha(reflector, option))
}

// registerPlainHTTP adds what is not an RPC: the metrics, the health checks, single sign-on and the admin page.
func registerPlainHTTP(mux *http.ServeMux, config Config, deps Deps) error {
	if deps.Metrics != nil {
		metrics := deps.Metrics
		if config.Gate != nil {
			metrics = access.Require(access.Viewer, metrics)
		}
		mux.Handle("GET /metrics", metrics)
	}
	mux.HandleFunc("GET /healthz", serveHealth)
	mux.HandleFunc("GET /readyz", readinessHandler(deps))
	if config.SSO != nil {
		config.SSO.Register(mux, config.Gate)
	}
	if config.Page == nil {
		mux.HandleFunc("GET /{$}", serveWelcome)
		return nil
	}
	page, err := config.Page(http.HandlerFunc(serveWelcome))
	if err != nil {
		return err
	}
	mux.Handle("/", page)
	return nil
}

// serveWelcome describes the API in a few lines of text, for somebody who requests the root path.
func serveWelcome(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprint(w, `Heddle's API.

POST /heddle.v1.<Service>/<Method> with content-type application/json, or gRPC;
the services are WorkflowService, WorkerService, QueueService and JobService.
GET /healthz and /readyz report whether the engine is well.
`)
}
