package api

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/forward"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// methods has a row for every method of the API, by its path. A row says who may call the method,
// which engine answers it, whether it waits for events, and which runs of a flow it is about.
// Nobody may call a method that has no row.
var methods = map[string]methodInfo{
	rpc.WorkflowServiceSubmitProcedure:       {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceSubmitStreamProcedure: {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceAppendProcedure:       {forOperatorsAndHandlers, leaderOnly, brief, namedRun}, // a handler needs a lease; see Append
	rpc.WorkflowServiceGetProcedure:          {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceFindProcedure:         {forViewers, needsLeases, brief, liveRun},
	rpc.WorkflowServiceFindIdsProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceListProcedure:         {forViewers, needsLeases, brief, allRuns},
	rpc.WorkflowServiceGraphProcedure:        {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceNodesProcedure:        {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceWatchProcedure:        {forViewers, preferLeader, long, namedRun},
	rpc.WorkflowServiceWaitProcedure:         {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceWaitManyProcedure:     {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceResultsProcedure:      {forViewersAndHandlers, anyNode, brief, namedRun}, // results exist only after the end, so leases do not matter
	rpc.WorkflowServiceCancelProcedure:       {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceRetryProcedure:        {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceDismissProcedure:      {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceDismissMarkProcedure:  {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceSignalProcedure:       {forOperators, leaderOnly, brief, namedRun},
	rpc.WorkflowServicePostProcedure:         {forOperators, leaderOnly, long, liveRun},
	rpc.WorkflowServicePublishedProcedure:    {forViewers, anyNode, brief, liveRun},
	rpc.WorkflowServiceGiveUpProcedure:       {forOperators, leaderOnly, brief, namedRun},
	rpc.WorkflowServiceLeaveOutProcedure:     {forOperators, leaderOnly, brief, namedRun},
	rpc.WorkflowServiceSealProcedure:         {forOperators, leaderOnly, brief, namedRun},
	rpc.WorkflowServicePauseProcedure:        {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceResumeProcedure:       {forOperators, leaderOnly, brief, liveRun},
	rpc.WorkflowServiceDeleteProcedure:       {forOperators, anyNode, brief, allRuns},
	rpc.WorkflowServiceMosaicProcedure:       {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceMembersProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceLineageProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceCriticalPathProcedure: {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceTimelineProcedure:     {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceEventsProcedure:       {forViewers, needsLeases, brief, namedRun},

	rpc.WorkerServiceOpenSessionProcedure:  {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServicePollProcedure:         {forWorkers, leaderRepeatable, long, noRun},
	rpc.WorkerServiceReportProcedure:       {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceHeartbeatProcedure:    {forWorkers, leaderRepeatable, long, noRun},
	rpc.WorkerServiceCloseSessionProcedure: {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceReadStepsProcedure:    {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceStoreStepsProcedure:   {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceReadCallsProcedure:    {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceStoreCallsProcedure:   {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceCancelCallsProcedure:  {forWorkers, leaderRepeatable, brief, noRun},
	rpc.WorkerServiceTellProcedure:         {forWorkers, leaderRepeatable, brief, noRun},

	rpc.AccessServiceWhoAmIProcedure: {forAnybody, anyNode, brief, noRun},
	rpc.AccessServiceLoginProcedure:  {forAnybody, anyNode, brief, noRun},
	rpc.AccessServiceLogoutProcedure: {forAnybody, anyNode, brief, noRun},

	rpc.ApprovalServiceListProcedure:   {forViewers, anyNode, brief, noRun},
	rpc.ApprovalServiceDecideProcedure: {forOperators, leaderOnly, brief, namedRun},
	rpc.ApprovalServiceLinkProcedure:   {forOperatorsAndHandlers, leaderOnly, brief, namedRun}, // a handler may link only its own workflow; see ownershipGuard
	rpc.ApprovalServiceOpenProcedure:   {forAnybody, anyNode, brief, noRun},                    // the method checks the link
	rpc.ApprovalServiceAnswerProcedure: {forLinkHolders, leaderOnly, brief, noRun},

	rpc.BatchServiceListProcedure:     {forViewers, needsLeases, brief, namedRun},
	rpc.BatchServiceGetProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.BatchServiceForecastProcedure: {forViewers, preferLeader, brief, namedRun},

	rpc.AuditServiceListProcedure: {forViewers, anyNode, brief, noRun},

	rpc.ClusterServiceStatusProcedure:   {forViewers, anyNode, brief, noRun},
	rpc.ClusterServiceRemoveProcedure:   {forAdmins, leaderOnly, brief, noRun},
	rpc.ClusterServiceTransferProcedure: {forAdmins, leaderOnly, brief, noRun},
	rpc.ClusterServiceAdoptProcedure:    {forAdmins, anyNode, brief, noRun},

	rpc.FlowServiceGetProcedure:              {forViewers, needsLeases, brief, namedRun},
	rpc.FlowServiceDropMessagesProcedure:     {forOperators, leaderOnly, brief, liveRun},
	rpc.FlowServiceRedirectMessagesProcedure: {forOperators, leaderOnly, brief, liveRun},
	rpc.FlowServiceExportProcedure:           {forViewers, needsLeases, brief, liveRun}, // refused if payloads are hidden; see authorizer
	rpc.FlowServiceRunsProcedure:             {forViewers, needsLeases, brief, allRuns},

	rpc.FlowServiceStandingsProcedure: {forViewers, needsLeases, brief, noRun},

	rpc.JobServiceGetProcedure:       {forViewers, needsLeases, brief, namedRun},
	rpc.JobServiceListProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.JobServiceExplainProcedure:   {forViewers, preferLeader, brief, namedRun},
	rpc.JobServiceGroupsProcedure:    {forViewers, needsLeases, brief, namedRun},
	rpc.JobServiceKeysProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.JobServiceRelativesProcedure: {forViewers, needsLeases, brief, namedRun},
	rpc.JobServiceRunNowProcedure:    {forOperators, leaderOnly, brief, liveRun},
	rpc.JobServiceRetryWithProcedure: {forOperators, leaderOnly, brief, liveRun},

	rpc.LimitServiceListProcedure:      {forViewersAndHandlers, preferLeader, brief, noRun}, // the job that runs a workflow file reads the limits
	rpc.LimitServicePutProcedure:       {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceDeleteProcedure:    {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceCloseProcedure:     {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceOpenProcedure:      {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceResourcesProcedure: {forViewers, preferLeader, brief, noRun},

	rpc.LiveServiceWatchProcedure: {forViewers, preferLeader, long, namedRun},
	rpc.LiveServiceLookProcedure:  {forViewers, preferLeader, brief, namedRun},

	rpc.OperationServiceCountProcedure: {forViewers, needsLeases, brief, liveRun},
	rpc.OperationServicePlanProcedure:  {forViewers, needsLeases, brief, liveRun}, // it has the scope of the commands that it plans
	rpc.OperationServiceStartProcedure: {forOperators, leaderOnly, brief, liveRun},
	rpc.OperationServiceGetProcedure:   {forViewers, needsLeases, brief, noRun},
	rpc.OperationServiceListProcedure:  {forViewers, needsLeases, brief, noRun},
	rpc.OperationServiceStopProcedure:  {forOperators, leaderOnly, brief, noRun},

	rpc.PeerServiceMeetProcedure:     {forPeers, anyNode, brief, noRun},
	rpc.PeerServiceJoinProcedure:     {forPeers, anyNode, brief, noRun},
	rpc.PeerServiceHintProcedure:     {forPeers, anyNode, brief, noRun},
	rpc.PeerServiceDescribeProcedure: {forPeers, anyNode, brief, noRun},
	rpc.PeerServiceReachProcedure:    {forPeers, anyNode, brief, noRun},
	rpc.PeerServiceReplaceProcedure:  {forPeers, anyNode, brief, noRun},

	rpc.ProgressServiceGetProcedure:         {forViewers, preferLeader, long, namedRun},
	rpc.ProgressServiceLogsProcedure:        {forViewers, preferLeader, long, namedRun},
	rpc.ProgressServiceCreateTokenProcedure: {forOperators, anyNode, brief, namedRun},

	rpc.QueueServiceListProcedure:   {forViewers, preferLeader, brief, noRun},
	rpc.QueueServicePauseProcedure:  {forOperators, leaderOnly, brief, noRun},
	rpc.QueueServiceResumeProcedure: {forOperators, leaderOnly, brief, noRun},

	rpc.ScheduleServicePutProcedure:      {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServiceApplyProcedure:    {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServiceGetProcedure:      {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceListProcedure:     {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceRunsProcedure:     {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServicePreviewProcedure:  {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceCalendarProcedure: {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceTriggerProcedure:  {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServicePauseProcedure:    {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServiceResumeProcedure:   {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServiceDeleteProcedure:   {forOperators, leaderOnly, brief, noRun},
	rpc.ScheduleServiceBackfillProcedure: {forOperators, leaderOnly, brief, noRun},

	rpc.SessionServiceListProcedure:  {forViewers, preferLeader, brief, noRun},
	rpc.SessionServiceDrainProcedure: {forOperators, leaderOnly, brief, noRun},

	rpc.StatsServiceHistoryProcedure:  {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceKindsProcedure:    {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceDatabaseProcedure: {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceFailuresProcedure: {forViewers, anyNode, brief, noRun},
}

// methodInfo is a row of the table of methods.
type methodInfo struct {
	permission permission
	servedBy   forward.ServedBy
	duration   callDuration
	scope      runScope
}

// permission says who may call a method. With the zero value, nobody may.
type permission struct {
	public       bool        // anybody may call it, even without a token
	peersOnly    bool        // only other engines of the cluster may call it
	role         access.Role // callers whose role includes this one may call it
	workersToo   bool        // callers with the role worker may call it as well
	changesState bool        // a read-only engine refuses the call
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
	// allRuns means that the method is about the whole chain. A method that is older than chains
	// does that only if a field of its request asks for it.
	allRuns
)

// IsAboutRuns reports whether the requests of a method name a run. Tests use it to check that
// each such method keeps to its scope.
func IsAboutRuns(path string) bool { return methods[path].scope != noRun }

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
