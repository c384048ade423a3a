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
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// New gives the handler of the whole API. It speaks HTTP/1.1 and HTTP/2; gRPC
// needs the latter, which the server must allow without TLS where it has none.
func New(config Config, deps Deps) (http.Handler, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	around := slices.Clip(config.Interceptors)
	if config.Gate != nil {
		around = append(around, authorizer{config.Gate})
	}
	shared := []connect.HandlerOption{
		connect.WithRecover(panicHandler(config.Logger)),
		connect.WithInterceptors(around...),
		connect.WithInterceptors(errorInterceptor{config.Logger}, joinedRunInterceptor{}),
		connect.WithReadMaxBytes(config.MaxRequest),
		connect.WithCodec(strictJSONCodec{"json"}),
		connect.WithCodec(strictJSONCodec{"json; charset=utf-8"}),
	}
	people := append(shared[:len(shared):len(shared)], connect.WithCompressMinBytes(minCompressedBytes))
	// Workers are near, and their answers are many: bytes are cheaper than time.
	workers := append(shared[:len(shared):len(shared)], connect.WithCompressMinBytes(math.MaxInt))

	mux := http.NewServeMux()
	workflows := &workflowService{
		limits: config.Limits, scheduler: deps.Scheduler, reader: deps.Reader, ids: deps.IDs, pages: deps.Pages, submitter: deps.Submitter,
		commander: deps.Commander, flows: deps.Flows, ends: deps.Ends, watcher: deps.Watcher, ownership: ownershipGuard{deps.Owners}, errors: errorInterceptor{config.Logger},
	}
	mux.Handle(heddlev1connect.NewWorkflowServiceHandler(workflows, people...))
	mux.Handle(heddlev1connect.NewApprovalServiceHandler(&approvalService{workflows, deps.Pages, config.PublicURL}, people...))
	followers := &followedWorkflows{}
	mux.Handle(heddlev1connect.NewProgressServiceHandler(&progressService{
		workflows: workflows, logs: deps.Logs, followed: followers, scheduler: deps.Scheduler, news: deps.News, watcher: deps.Watcher,
	}, people...))
	mux.Handle(heddlev1connect.NewQueueServiceHandler(&queueService{
		reader: deps.Reader, scheduler: deps.Scheduler, commander: deps.Commander,
	}, people...))
	jobs := &jobService{
		limits: config.Limits, reader: deps.Reader, pages: deps.Pages, backlogs: deps.Backlogs, scheduler: deps.Scheduler, commander: deps.Commander, waitingHandlers: &workflows.waitingHandlers,
	}
	mux.Handle(heddlev1connect.NewJobServiceHandler(jobs, people...))
	mux.Handle(heddlev1connect.NewBatchServiceHandler(&batchService{deps.Pages, deps.Backlogs, deps.Scheduler}, people...))
	mux.Handle(heddlev1connect.NewAuditServiceHandler(&auditService{deps.Pages}, people...))
	mux.Handle(heddlev1connect.NewFlowServiceHandler(&flowService{pages: deps.Pages, flows: deps.Flows, commander: deps.Commander, limits: config.Limits}, people...))
	mux.Handle(heddlev1connect.NewStatsServiceHandler(&statsService{deps.Pages}, people...))
	mux.Handle(heddlev1connect.NewLiveServiceHandler(&liveService{deps.Live}, people...))
	mux.Handle(heddlev1connect.NewSessionServiceHandler(&sessionService{sessions: deps.Sessions, commander: deps.Commander}, people...))
	mux.Handle(heddlev1connect.NewWorkerServiceHandler(&workerService{
		limits: config.Limits, sessionTTL: config.SessionTTL, scheduler: deps.Scheduler, completer: deps.Completer, steps: deps.Steps, flows: deps.Flows, commander: deps.Commander, logs: deps.Logs,
		reader: workflows.reader, followed: followers, ownership: workflows.ownership, leadership: deps.Routing.Leadership,
	}, workers...))
	mux.Handle(heddlev1connect.NewOperationServiceHandler(&operationService{deps.Operations, workflows, jobs}, people...))
	mux.Handle(heddlev1connect.NewScheduleServiceHandler(&scheduleService{deps.Schedules}, people...))
	mux.Handle(heddlev1connect.NewLimitServiceHandler(&limitService{deps.Limits, deps.Backlogs}, people...))
	mux.Handle(heddlev1connect.NewAccessServiceHandler(&accessService{gate: config.Gate, dev: config.Dev}, people...))
	reflector := grpcreflect.NewStaticReflector(heddlev1connect.WorkflowServiceName, heddlev1connect.WorkerServiceName,
		heddlev1connect.QueueServiceName, heddlev1connect.JobServiceName, heddlev1connect.ClusterServiceName,
		heddlev1connect.BatchServiceName, heddlev1connect.StatsServiceName, heddlev1connect.LiveServiceName, heddlev1connect.SessionServiceName,
		heddlev1connect.OperationServiceName, heddlev1connect.ScheduleServiceName, heddlev1connect.LimitServiceName, heddlev1connect.ApprovalServiceName,
		heddlev1connect.ProgressServiceName, heddlev1connect.AccessServiceName, heddlev1connect.FlowServiceName, heddlev1connect.AuditServiceName)
	mux.Handle(grpcreflect.NewHandlerV1(reflector, connect.WithInterceptors(around...)))
	mux.Handle(grpcreflect.NewHandlerV1Alpha(reflector, connect.WithInterceptors(around...)))
	if deps.Cluster != nil {
		mux.Handle(heddlev1connect.NewClusterServiceHandler(&clusterService{deps.Cluster}, people...))
		path, handler := heddlev1connect.NewPeerServiceHandler(&peerService{deps.Cluster, deps.Commander, config.Limits}, workers...)
		mux.Handle(path, withPeerCertificate(handler))
	}
	if deps.Metrics != nil {
		metrics := deps.Metrics
		if config.Gate != nil {
			metrics = access.Require(access.Viewer, metrics)
		}
		mux.Handle("GET /metrics", metrics)
	}
	mux.HandleFunc("GET /healthz", serveHealth)
	mux.HandleFunc("GET /readyz", readinessHandler(deps))
	if config.Page == nil {
		mux.HandleFunc("GET /{$}", serveWelcome)
	} else {
		page, err := config.Page(http.HandlerFunc(serveWelcome))
		if err != nil {
			return nil, err
		}
		mux.Handle("/", page)
	}
	var routed http.Handler = mux
	if deps.Routing.Leadership != nil {
		routed = newForwarder(mux, config, deps.Routing)
	}
	limited := newIntake(routed, config)
	var front http.Handler = newBadCallHandler(limited)
	if deps.Parts != nil {
		front = &intake.Joiner{Next: front, Intake: limited, Parts: deps.Parts, UnknownMethodError: unknownMethodError, Logger: config.Logger}
	}
	open := front
	if config.Gate != nil {
		front = config.Gate.Wrap(front)
	}
	front = &readTokenHandler{withGate: front, withoutGate: open, logs: deps.Logs, allowedOrigins: config.AllowOrigins, errorWriter: connect.NewErrorWriter()}
	front = withMountPoint(front)
	if config.Prefix == "" {
		return front, nil
	}
	outer := http.NewServeMux()
	outer.Handle(config.Prefix+"/", http.StripPrefix(config.Prefix, front))
	return outer, nil
}

// minCompressedBytes is the size from which answers to people are compressed.
const minCompressedBytes = 1 << 10

// serveWelcome tells who opens the address by itself what there is.
func serveWelcome(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprint(w, `Heddle's API.

POST /heddle.v1.<Service>/<Method> with content-type application/json, or gRPC;
the services are WorkflowService, WorkerService, QueueService and JobService.
GET /healthz and /readyz report whether the engine is well.
`)
}
