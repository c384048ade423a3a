package api

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/forward"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// methods has a row for every method of the API, by its path. A row says who may call the method,
// which engine answers it, whether it waits for events, which runs of a flow it is about, and how
// it is limited for restricted callers. Nobody may call a method that has no row.
var methods = map[string]methodInfo{
	rpc.WorkflowServiceSubmitProcedure:       {forOperatorsAndSubmitters, anyNode, brief, noRun, byHandler},
	rpc.WorkflowServiceSubmitStreamProcedure: {forOperatorsAndSubmitters, anyNode, brief, noRun, byHandler},
	rpc.WorkflowServiceAppendProcedure:       {forOperatorsAndHandlers, leaderOnly, brief, namedRun, byHandler}, // a handler needs a lease; see Append
	rpc.WorkflowServiceAppendPartProcedure:   {forOperatorsAndHandlers, leaderOnly, brief, namedRun, byHandler},
	rpc.WorkflowServiceGetProcedure:          {forViewersAndSubmitters, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceFindProcedure:         {forViewersAndSubmitters, needsLeases, brief, liveRun, byHandler},
	rpc.WorkflowServiceFindRowsProcedure:     {forViewersAndSubmitters, anyNode, brief, noRun, byHandler},
	rpc.WorkflowServiceHoldRowsProcedure:     {forOperatorsAndSubmitters, anyNode, brief, noRun, byHandler},
	rpc.WorkflowServiceFindIdsProcedure:      {forViewersAndSubmitters, needsLeases, brief, namedRun, byHandler},
	rpc.WorkflowServiceListProcedure:         {forViewers, needsLeases, brief, allRuns, bySearch},
	rpc.WorkflowServiceGraphProcedure:        {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceNodesProcedure:        {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceWatchProcedure:        {forViewersAndSubmitters, preferLeader, long, namedRun, byRun},
	rpc.WorkflowServiceWaitProcedure:         {forViewersAndSubmitters, preferLeader, long, liveRun, byRun},
	rpc.WorkflowServiceWaitManyProcedure:     {forViewersAndSubmitters, preferLeader, long, liveRun, byHandler},
	rpc.WorkflowServiceResultsProcedure:      {forAllRoles, anyNode, brief, namedRun, byRun}, // results exist only after the end, so leases do not matter
	rpc.WorkflowServiceListResultsProcedure:  {forAllRoles, anyNode, brief, namedRun, byRun},
	rpc.WorkflowServiceCancelProcedure:       {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceRerunProcedure:        {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceRetryProcedure:        {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceDismissProcedure:      {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceDismissMarkProcedure:  {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceSignalProcedure:       {forOperatorsAndSubmitters, leaderOnly, brief, namedRun, byRun},
	rpc.WorkflowServicePostProcedure:         {forOperatorsAndSubmitters, leaderOnly, long, liveRun, byHandler},
	rpc.WorkflowServicePublishedProcedure:    {forViewersAndSubmitters, anyNode, brief, liveRun, byHandler},
	rpc.WorkflowServiceGiveUpProcedure:       {forOperators, leaderOnly, brief, namedRun, byRun},
	rpc.WorkflowServiceLeaveOutProcedure:     {forOperators, leaderOnly, brief, namedRun, byRun},
	rpc.WorkflowServiceExcludeProcedure:      {forOperators, anyNode, brief, namedRun, byRun}, // it calls LeaveOut at the leader
	rpc.WorkflowServiceSealProcedure:         {forOperators, leaderOnly, brief, namedRun, byRun},
	rpc.WorkflowServicePauseProcedure:        {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceResumeProcedure:       {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.WorkflowServiceDeleteProcedure:       {forOperators, anyNode, brief, allRuns, byRun},
	rpc.WorkflowServiceMosaicProcedure:       {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceMembersProcedure:      {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceLineageProcedure:      {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceCriticalPathProcedure: {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceTimelineProcedure:     {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.WorkflowServiceEventsProcedure:       {forViewers, needsLeases, brief, namedRun, byRun},

	rpc.WorkflowServiceDeliveryReportProcedure: {forViewers, needsLeases, brief, namedRun, byRun},

	rpc.WorkerServiceOpenSessionProcedure:  {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServicePollProcedure:         {forWorkers, leaderRepeatable, long, noRun, byQueue},
	rpc.WorkerServiceReportProcedure:       {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceHeartbeatProcedure:    {forWorkers, leaderRepeatable, long, noRun, byQueue},
	rpc.WorkerServiceCloseSessionProcedure: {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceReadStepsProcedure:    {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceReadResultsProcedure:  {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceStoreStepsProcedure:   {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceLastResultProcedure:   {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceReadCallsProcedure:    {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceStoreCallsProcedure:   {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceCancelCallsProcedure:  {forWorkers, leaderRepeatable, brief, noRun, byQueue},
	rpc.WorkerServiceTellProcedure:         {forWorkers, leaderRepeatable, brief, noRun, byQueue},

	rpc.AccessServiceWhoAmIProcedure: {forAnybody, anyNode, brief, noRun, sameForAll},
	rpc.AccessServiceLoginProcedure:  {forAnybody, anyNode, brief, noRun, sameForAll},
	rpc.AccessServiceLogoutProcedure: {forAnybody, anyNode, brief, noRun, sameForAll},

	rpc.ApprovalServiceListProcedure:   {forViewers, anyNode, brief, noRun, bySearch},
	rpc.ApprovalServiceDecideProcedure: {forOperators, leaderOnly, brief, namedRun, byRun},
	rpc.ApprovalServiceLinkProcedure:   {forOperatorsAndHandlers, leaderOnly, brief, namedRun, byRun}, // a handler may link only its own workflow; see ownershipGuard
	rpc.ApprovalServiceOpenProcedure:   {forAnybody, anyNode, brief, noRun, sameForAll},               // the method checks the link
	rpc.ApprovalServiceAnswerProcedure: {forLinkHolders, leaderOnly, brief, noRun, sameForAll},

	rpc.BatchServiceListProcedure:     {forViewers, needsLeases, brief, namedRun, bySearch},
	rpc.BatchServiceGetProcedure:      {forViewersAndSubmitters, needsLeases, brief, namedRun, byRun},
	rpc.BatchServiceFailuresProcedure: {forViewers, needsLeases, brief, namedRun, byRun}, // its cards must be those of Graph
	rpc.BatchServiceForecastProcedure: {forViewers, preferLeader, brief, namedRun, byRun},

	rpc.AuditServiceListProcedure: {forViewers, anyNode, brief, namedRun, unscopedOnly},

	rpc.ClusterServiceStatusProcedure:   {forViewersAndSubmitters, anyNode, brief, noRun, byHandler},
	rpc.ClusterServiceRemoveProcedure:   {forAdmins, leaderOnly, brief, noRun, unscopedOnly},
	rpc.ClusterServiceTransferProcedure: {forAdmins, leaderOnly, brief, noRun, unscopedOnly},
	rpc.ClusterServiceResumeProcedure:   {forAdmins, leaderOnly, brief, noRun, unscopedOnly},
	rpc.ClusterServiceAdoptProcedure:    {forAdmins, anyNode, brief, noRun, unscopedOnly},

	rpc.FlowServiceGetProcedure:              {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.FlowServiceDropMessagesProcedure:     {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.FlowServiceRedirectMessagesProcedure: {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.FlowServiceExportProcedure:           {forViewers, needsLeases, brief, liveRun, bySearch}, // refused if payloads are hidden; see authorizer
	rpc.FlowServiceRunsProcedure:             {forViewersAndSubmitters, needsLeases, brief, allRuns, byRun},

	rpc.FlowServiceStandingsProcedure: {forViewers, needsLeases, brief, noRun, byQueue},

	rpc.JobServiceGetProcedure:       {forViewersAndSubmitters, needsLeases, brief, namedRun, byRun},
	rpc.JobServiceListProcedure:      {forViewersAndSubmitters, needsLeases, brief, namedRun, bySearch},
	rpc.JobServiceExplainProcedure:   {forViewersAndSubmitters, preferLeader, brief, namedRun, byRun},
	rpc.JobServiceGroupsProcedure:    {forViewers, needsLeases, brief, namedRun, bySearch},
	rpc.JobServiceKeysProcedure:      {forViewers, needsLeases, brief, namedRun, unscopedOnly},
	rpc.JobServiceRelativesProcedure: {forViewers, needsLeases, brief, namedRun, byRun},
	rpc.JobServiceRunNowProcedure:    {forOperators, leaderOnly, brief, liveRun, byRun},
	rpc.JobServiceRetryWithProcedure: {forOperators, leaderOnly, brief, liveRun, byRun},

	rpc.KindServiceListProcedure:   {forViewers, anyNode, brief, noRun, byQueue},
	rpc.KindServicePutProcedure:    {forOperators, leaderOnly, brief, noRun, byQueue},
	rpc.KindServiceDeleteProcedure: {forOperators, leaderOnly, brief, noRun, byQueue},

	rpc.LimitServiceListProcedure:      {forViewersAndHandlers, preferLeader, brief, noRun, byQueue}, // the job that runs a workflow file reads the limits
	rpc.LimitServicePutProcedure:       {forOperators, leaderOnly, brief, noRun, unscopedOnly},
	rpc.LimitServiceDeleteProcedure:    {forOperators, leaderOnly, brief, noRun, unscopedOnly},
	rpc.LimitServiceCloseProcedure:     {forOperators, leaderOnly, brief, noRun, unscopedOnly},
	rpc.LimitServiceOpenProcedure:      {forOperators, leaderOnly, brief, noRun, unscopedOnly},
	rpc.LimitServiceResourcesProcedure: {forViewers, preferLeader, brief, noRun, unscopedOnly},

	rpc.LiveServiceWatchProcedure: {forViewers, preferLeader, long, namedRun, bySearch},
	rpc.LiveServiceLookProcedure:  {forViewers, preferLeader, brief, namedRun, bySearch},

	rpc.OperationServiceAdviseProcedure: {forViewersAndSubmitters, needsLeases, brief, namedRun, byRun}, // the handler checks other runs, and who may plan

	rpc.OperationServiceCountProcedure: {forViewers, preferLeader, brief, liveRun, bySearch}, // only the leader knows the queues of workers
	rpc.OperationServicePlanProcedure:  {forViewers, needsLeases, brief, liveRun, byRun},     // it has the scope of the commands that it plans
	rpc.OperationServiceStartProcedure: {forOperators, leaderOnly, brief, liveRun, bySearch},
	rpc.OperationServiceGetProcedure:   {forViewers, needsLeases, brief, noRun, byHandler},
	rpc.OperationServiceListProcedure:  {forViewers, needsLeases, brief, noRun, byHandler},
	rpc.OperationServiceStopProcedure:  {forOperators, leaderOnly, brief, noRun, byHandler},

	rpc.PeerServiceMeetProcedure:        {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceJoinProcedure:        {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceHintProcedure:        {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceDescribeProcedure:    {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceReachProcedure:       {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceReplaceProcedure:     {forPeers, anyNode, brief, noRun, unscopedOnly},
	rpc.PeerServiceReloadKindsProcedure: {forPeers, anyNode, brief, noRun, unscopedOnly},

	rpc.ProgressServiceGetProcedure:         {forViewersAndSubmitters, preferLeader, long, namedRun, byRun},
	rpc.ProgressServicePublishedProcedure:   {forViewersAndSubmitters, preferLeader, long, liveRun, byRun},
	rpc.ProgressServiceLogsProcedure:        {forViewers, preferLeader, long, namedRun, byRun},
	rpc.ProgressServiceCreateTokenProcedure: {forOperatorsAndSubmitters, anyNode, brief, namedRun, byRun},

	rpc.QueueServiceListProcedure:   {forViewers, preferLeader, brief, noRun, byQueue},
	rpc.QueueServicePauseProcedure:  {forOperators, leaderOnly, brief, noRun, byQueue},
	rpc.QueueServiceResumeProcedure: {forOperators, leaderOnly, brief, noRun, byQueue},

	rpc.ScheduleServicePutProcedure:          {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceApplyProcedure:        {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceGetProcedure:          {forViewers, anyNode, brief, noRun, byHandler},
	rpc.ScheduleServiceListProcedure:         {forViewers, anyNode, brief, noRun, byHandler},
	rpc.ScheduleServiceRunsProcedure:         {forViewers, anyNode, brief, noRun, byHandler},
	rpc.ScheduleServicePreviewProcedure:      {forViewers, anyNode, brief, noRun, byHandler},
	rpc.ScheduleServiceCalendarProcedure:     {forViewers, anyNode, brief, noRun, byHandler},
	rpc.ScheduleServiceTriggerProcedure:      {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServicePauseProcedure:        {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceResumeProcedure:       {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceDeleteProcedure:       {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceBackfillProcedure:     {forOperators, leaderOnly, brief, noRun, byHandler},
	rpc.ScheduleServiceStopBackfillProcedure: {forOperators, leaderOnly, brief, noRun, byHandler},

	rpc.SessionServiceListProcedure:  {forViewers, preferLeader, brief, noRun, byQueue},
	rpc.SessionServiceDrainProcedure: {forOperators, leaderOnly, brief, noRun, byQueue},

	rpc.StatsServiceHistoryProcedure:  {forViewers, anyNode, brief, noRun, byQueue},
	rpc.StatsServiceKindsProcedure:    {forViewers, anyNode, brief, noRun, byQueue},
	rpc.StatsServiceDatabaseProcedure: {forViewers, anyNode, brief, noRun, unscopedOnly},
	rpc.StatsServiceFailuresProcedure: {forViewers, anyNode, brief, noRun, byQueue},
}

// methodInfo is a row of the table of methods.
type methodInfo struct {
	permission permission
	servedBy   forward.ServedBy
	duration   callDuration
	scope      runScope
	limitedBy  limitation
}

// limitation says how a method is kept to the work of a restricted caller, which is a submitter or has a scope.
type limitation uint8

const (
	// unscopedOnly means that the method cannot be limited, so every caller with a scope is refused.
	unscopedOnly limitation = iota
	// byRun means that the runs in the request must be in the caller's reach. reachGuard checks that.
	byRun
	// bySearch means that the views find only what is in the caller's scope. reachGuard refuses a search that names something else.
	bySearch
	// byQueue means that the queues in the request, if any, must be in the caller's scope, and that the response has no others. A queue
	// has the jobs of all tenants, so a caller with a tenant is refused. ownershipGuard keeps workers to their own sessions.
	byQueue
	// byHandler means that the handler checks the request, with scopedCaller and reachGuard, or shortens its response.
	byHandler
	// sameForAll means that the method is public, so a token makes no difference.
	sameForAll
)

// permission says who may call a method. With the zero value, nobody may.
type permission struct {
	public        bool        // anybody may call it, even without a token
	peersOnly     bool        // only other engines of the cluster may call it
	role          access.Role // callers whose role includes this one may call it
	workersToo    bool        // callers with the role worker may call it as well
	submittersToo bool        // so may callers with the role submitter
	changesState  bool        // a read-only engine refuses the call
}

var (
	forAnybody   = permission{public: true}
	forViewers   = permission{role: access.Viewer}
	forOperators = permission{role: access.Operator, changesState: true}
	forAdmins    = permission{role: access.Admin, changesState: true}
	forPeers     = permission{peersOnly: true}
	// The calls of workers do not count as changes, so existing work continues under a read-only engine.
	forWorkers = permission{role: access.Worker}
	// People with the link to an approval need no account. The method itself checks the link.
	forLinkHolders = permission{public: true, changesState: true}
	// Running handlers read the results of other jobs, and add nodes to their own workflow.
	forViewersAndHandlers   = permission{role: access.Viewer, workersToo: true}
	forOperatorsAndHandlers = permission{role: access.Operator, workersToo: true, changesState: true}
	// Submitters start runs, send them messages and signals, and find out what becomes of them.
	forViewersAndSubmitters   = permission{role: access.Viewer, submittersToo: true}
	forOperatorsAndSubmitters = permission{role: access.Operator, submittersToo: true, changesState: true}
	forAllRoles               = permission{role: access.Viewer, workersToo: true, submittersToo: true}
)

// These short names keep the table of methods narrow. Package forward explains each of them.
const (
	anyNode          = forward.AnyNode
	needsLeases      = forward.NeedsLeases
	preferLeader     = forward.PreferLeader
	leaderOnly       = forward.LeaderOnly
	leaderRepeatable = forward.LeaderRepeatable
)

// callDuration says whether a call waits for events.
type callDuration bool

const (
	brief callDuration = false // it ends when its work is done
	long  callDuration = true  // it waits for events, so an engine that stops has to end it
)

// runScope says which runs a method is about, if its request names a flow that Again has made a
// chain of runs. flows.Resolve finds those runs. Whatever the scope, a path or the name of a call
// refers to the run that the request names.
type runScope uint8

const (
	// noRun means that the request does not name a run, or that it names the lease of a worker.
	noRun runScope = iota
	// namedRun means that the method shows the run with that id, or changes a node in it.
	namedRun
	// liveRun means that any id of the chain stands for its last run.
	liveRun
	// allRuns means that the method is about the whole chain. List and Delete do that only if a field of
	// the request asks for it.
	allRuns
)

// IsAboutRuns reports whether the requests of a method name a run. Tests use it to check that
// each such method keeps to its scope.
func IsAboutRuns(path string) bool { return methods[path].scope != noRun }

// MethodsFor yields the path of each method, and whether its row lets a caller in. Tests use it to walk the table.
func MethodsFor(caller access.Caller) iter.Seq2[string, bool] {
	ctx := access.With(context.Background(), caller)
	a := authorizer{access.NewGate(access.Config{})}
	return func(yield func(string, bool) bool) {
		for _, path := range slices.Sorted(maps.Keys(methods)) {
			if !yield(path, a.check(ctx, path) == nil) {
				return
			}
		}
	}
}

// IsLong reports whether the method with that path waits for events, such as a job for a poll.
// The path may begin with the prefix under which the API is served.
func IsLong(path string) bool {
	i := strings.LastIndex(path, "/heddle.v1.")
	return i >= 0 && methods[path[i:]].duration == long
}

// permissionFor returns who may call the method with that path. Nobody may call an unknown one.
func permissionFor(path string) permission {
	if strings.HasPrefix(path, "/grpc.reflection.") {
		return forViewers
	}
	return methods[path].permission
}

// eachMethod calls visit for every method that the .proto files define.
func eachMethod(visit func(path string, descriptor protoreflect.MethodDescriptor)) {
	protoregistry.GlobalFiles.RangeFilesByPackage("heddle.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				method := service.Methods().Get(j)
				visit(fmt.Sprintf("/%s/%s", service.FullName(), method.Name()), method)
			}
		}
		return true
	})
}
