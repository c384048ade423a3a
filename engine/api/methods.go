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

// methods has a row for every method of the API, by path: who may call it, which node
// answers it, how long it may last, and which runs of a flow it is about. Nobody may call a method without a row.
var methods = map[string]methodInfo{
	rpc.WorkflowServiceSubmitProcedure:       {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceSubmitStreamProcedure: {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceAppendProcedure:       {forOperatorsAndHandlers, leaderOnly, brief, namedRun}, // a handler needs a lease: see Append
	rpc.WorkflowServiceGetProcedure:          {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceFindProcedure:         {forViewers, needsLeases, brief, liveRun},
	rpc.WorkflowServiceFindIdsProcedure:      {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceListProcedure:         {forViewers, needsLeases, brief, allRuns},
	rpc.WorkflowServiceGraphProcedure:        {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceNodesProcedure:        {forViewers, needsLeases, brief, namedRun},
	rpc.WorkflowServiceWatchProcedure:        {forViewers, preferLeader, long, namedRun},
	rpc.WorkflowServiceWaitProcedure:         {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceWaitManyProcedure:     {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceResultsProcedure:      {forViewersAndHandlers, anyNode, brief, namedRun}, // only of jobs that have ended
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
	rpc.ApprovalServiceLinkProcedure:   {forOperatorsAndHandlers, leaderOnly, brief, namedRun}, // a handler only for its own workflow: see ownWork
	rpc.ApprovalServiceOpenProcedure:   {forAnybody, anyNode, brief, noRun},                    // with a link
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
	rpc.FlowServiceExportProcedure:           {forViewers, needsLeases, brief, liveRun}, // not if payloads are hidden: see rights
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

	rpc.LimitServiceListProcedure:      {forViewersAndHandlers, preferLeader, brief, noRun}, // a job that runs a file checks its limits
	rpc.LimitServicePutProcedure:       {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceDeleteProcedure:    {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceCloseProcedure:     {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceOpenProcedure:      {forOperators, leaderOnly, brief, noRun},
	rpc.LimitServiceResourcesProcedure: {forViewers, preferLeader, brief, noRun},

	rpc.LiveServiceWatchProcedure: {forViewers, preferLeader, long, namedRun},
	rpc.LiveServiceLookProcedure:  {forViewers, preferLeader, brief, namedRun},

	rpc.OperationServiceCountProcedure: {forViewers, needsLeases, brief, liveRun},
	rpc.OperationServicePlanProcedure:  {forViewers, needsLeases, brief, liveRun}, // as the command that it plans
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

// methodInfo is what the engine knows of a method beyond its definition.
type methodInfo struct {
	permission permission
	servedBy   forward.ServedBy
	duration   callDuration
	scope      runScope
}

// permission says who may call a method.
type permission struct {
	public       bool        // anybody may
	peersOnly    bool        // only other nodes may
	role         access.Role // callers whose role includes this one may
	workersToo   bool        // workers may as well
	changesState bool        // a read-only engine refuses the call
}

var (
	forAnybody   = permission{public: true}
	forViewers   = permission{role: access.Viewer}
	forOperators = permission{role: access.Operator, changesState: true}
	forAdmins    = permission{role: access.Admin, changesState: true}
	forPeers     = permission{peersOnly: true}
	// The worker protocol steers nothing, so existing work continues under a read-only engine.
	forWorkers = permission{role: access.Worker}
	// People with a link need no account. The method checks the link.
	forLinkHolders = permission{public: true, changesState: true}
	// Running handlers read the results of other jobs, and add to their own workflow.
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

// runScope says which runs a method is about, if its request names a flow that Again has made a chain of runs.
// flows.Resolve finds them. Whatever the scope, a path or the name of a call stays on the run that the request names.
type runScope uint8

const (
	// noRun: the request does not name a run, or it names the lease of a worker.
	noRun runScope = iota
	// namedRun: the method is about the run with that id. It shows that run, or changes a node in it.
	namedRun
	// liveRun: any id of the chain stands for its last run.
	liveRun
	// allRuns: the method is about the whole chain. Methods of earlier releases need a field of the request for that.
	allRuns
)

// IsAboutRuns reports whether the row of a method gives it a scope other than noRun.
func IsAboutRuns(path string) bool { return methods[path].scope != noRun }

// IsLong reports whether a call waits for events rather than for work. The path may
// begin with the prefix under which the API is mounted.
func IsLong(path string) bool {
	i := strings.LastIndex(path, "/heddle.v1.")
	return i >= 0 && methods[path[i:]].duration == long
}

// permissionFor returns who may call a method. Nobody may call an unknown one.
func permissionFor(path string) permission {
	if strings.HasPrefix(path, "/grpc.reflection.") {
		return forViewers
	}
	return methods[path].permission
}

// eachMethod calls f for every method of the API.
func eachMethod(f func(path string, m protoreflect.MethodDescriptor)) {
	protoregistry.GlobalFiles.RangeFilesByPackage("heddle.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			s := file.Services().Get(i)
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				f(fmt.Sprintf("/%s/%s", s.FullName(), m.Name()), m)
			}
		}
		return true
	})
}
