package api

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/engine/access"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// methods has a row for every method of the API, by path: who may call it, which node
// answers it, how long it may last, and which runs of a flow it is about. Nobody may call a method without a row.
var methods = map[string]row{
	rpc.WorkflowServiceSubmitProcedure:       {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceSubmitStreamProcedure: {forOperators, anyNode, brief, noRun},
	rpc.WorkflowServiceAppendProcedure:       {forOperatorsAndHandlers, toLeader, brief, namedRun}, // a handler needs a lease: see Append
	rpc.WorkflowServiceGetProcedure:          {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceFindProcedure:         {forViewers, showsJobs, brief, liveRun},
	rpc.WorkflowServiceFindIdsProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceListProcedure:         {forViewers, showsJobs, brief, allRuns},
	rpc.WorkflowServiceGraphProcedure:        {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceNodesProcedure:        {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceWatchProcedure:        {forViewers, preferLeader, long, namedRun},
	rpc.WorkflowServiceWaitProcedure:         {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceWaitManyProcedure:     {forViewers, preferLeader, long, liveRun},
	rpc.WorkflowServiceResultsProcedure:      {forViewersAndHandlers, anyNode, brief, namedRun}, // only of jobs that have ended
	rpc.WorkflowServiceCancelProcedure:       {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceRetryProcedure:        {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceDismissProcedure:      {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceDismissMarkProcedure:  {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceSignalProcedure:       {forOperators, toLeader, brief, namedRun},
	rpc.WorkflowServicePostProcedure:         {forOperators, toLeader, long, liveRun},
	rpc.WorkflowServicePublishedProcedure:    {forViewers, anyNode, brief, liveRun},
	rpc.WorkflowServiceGiveUpProcedure:       {forOperators, toLeader, brief, namedRun},
	rpc.WorkflowServiceLeaveOutProcedure:     {forOperators, toLeader, brief, namedRun},
	rpc.WorkflowServiceSealProcedure:         {forOperators, toLeader, brief, namedRun},
	rpc.WorkflowServicePauseProcedure:        {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceResumeProcedure:       {forOperators, toLeader, brief, liveRun},
	rpc.WorkflowServiceDeleteProcedure:       {forOperators, anyNode, brief, allRuns},
	rpc.WorkflowServiceMosaicProcedure:       {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceMembersProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceLineageProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceCriticalPathProcedure: {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceTimelineProcedure:     {forViewers, showsJobs, brief, namedRun},
	rpc.WorkflowServiceEventsProcedure:       {forViewers, showsJobs, brief, namedRun},

	rpc.WorkerServiceOpenSessionProcedure:  {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServicePollProcedure:         {forWorkers, ofWorker, long, noRun},
	rpc.WorkerServiceReportProcedure:       {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceHeartbeatProcedure:    {forWorkers, ofWorker, long, noRun},
	rpc.WorkerServiceCloseSessionProcedure: {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceReadStepsProcedure:    {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceStoreStepsProcedure:   {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceReadCallsProcedure:    {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceStoreCallsProcedure:   {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceCancelCallsProcedure:  {forWorkers, ofWorker, brief, noRun},
	rpc.WorkerServiceTellProcedure:         {forWorkers, ofWorker, brief, noRun},

	rpc.AccessServiceWhoAmIProcedure: {forAnybody, anyNode, brief, noRun},
	rpc.AccessServiceLoginProcedure:  {forAnybody, anyNode, brief, noRun},
	rpc.AccessServiceLogoutProcedure: {forAnybody, anyNode, brief, noRun},

	rpc.ApprovalServiceListProcedure:   {forViewers, anyNode, brief, noRun},
	rpc.ApprovalServiceDecideProcedure: {forOperators, toLeader, brief, namedRun},
	rpc.ApprovalServiceLinkProcedure:   {forOperatorsAndHandlers, toLeader, brief, namedRun}, // a handler only for its own workflow: see ownWork
	rpc.ApprovalServiceOpenProcedure:   {forAnybody, anyNode, brief, noRun},                  // with a link
	rpc.ApprovalServiceAnswerProcedure: {forLinkHolders, toLeader, brief, noRun},

	rpc.BatchServiceListProcedure:     {forViewers, showsJobs, brief, namedRun},
	rpc.BatchServiceGetProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.BatchServiceForecastProcedure: {forViewers, preferLeader, brief, namedRun},

	rpc.AuditServiceListProcedure: {forViewers, anyNode, brief, noRun},

	rpc.ClusterServiceStatusProcedure:   {forViewers, anyNode, brief, noRun},
	rpc.ClusterServiceRemoveProcedure:   {forAdmins, toLeader, brief, noRun},
	rpc.ClusterServiceTransferProcedure: {forAdmins, toLeader, brief, noRun},
	rpc.ClusterServiceAdoptProcedure:    {forAdmins, anyNode, brief, noRun},

	rpc.FlowServiceGetProcedure:              {forViewers, showsJobs, brief, namedRun},
	rpc.FlowServiceDropMessagesProcedure:     {forOperators, toLeader, brief, liveRun},
	rpc.FlowServiceRedirectMessagesProcedure: {forOperators, toLeader, brief, liveRun},
	rpc.FlowServiceExportProcedure:           {forViewers, showsJobs, brief, liveRun}, // not if payloads are hidden: see rights
	rpc.FlowServiceRunsProcedure:             {forViewers, showsJobs, brief, allRuns},

	rpc.FlowServiceStandingsProcedure: {forViewers, showsJobs, brief, noRun},

	rpc.JobServiceGetProcedure:       {forViewers, showsJobs, brief, namedRun},
	rpc.JobServiceListProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.JobServiceExplainProcedure:   {forViewers, preferLeader, brief, namedRun},
	rpc.JobServiceGroupsProcedure:    {forViewers, showsJobs, brief, namedRun},
	rpc.JobServiceKeysProcedure:      {forViewers, showsJobs, brief, namedRun},
	rpc.JobServiceRelativesProcedure: {forViewers, showsJobs, brief, namedRun},
	rpc.JobServiceRunNowProcedure:    {forOperators, toLeader, brief, liveRun},
	rpc.JobServiceRetryWithProcedure: {forOperators, toLeader, brief, liveRun},

	rpc.LimitServiceListProcedure:      {forViewersAndHandlers, preferLeader, brief, noRun}, // a job that runs a file checks its limits
	rpc.LimitServicePutProcedure:       {forOperators, toLeader, brief, noRun},
	rpc.LimitServiceDeleteProcedure:    {forOperators, toLeader, brief, noRun},
	rpc.LimitServiceCloseProcedure:     {forOperators, toLeader, brief, noRun},
	rpc.LimitServiceOpenProcedure:      {forOperators, toLeader, brief, noRun},
	rpc.LimitServiceResourcesProcedure: {forViewers, preferLeader, brief, noRun},

	rpc.LiveServiceWatchProcedure: {forViewers, preferLeader, long, namedRun},
	rpc.LiveServiceLookProcedure:  {forViewers, preferLeader, brief, namedRun},

	rpc.OperationServiceCountProcedure: {forViewers, showsJobs, brief, liveRun},
	rpc.OperationServicePlanProcedure:  {forViewers, showsJobs, brief, liveRun}, // as the command that it plans
	rpc.OperationServiceStartProcedure: {forOperators, toLeader, brief, liveRun},
	rpc.OperationServiceGetProcedure:   {forViewers, showsJobs, brief, noRun},
	rpc.OperationServiceListProcedure:  {forViewers, showsJobs, brief, noRun},
	rpc.OperationServiceStopProcedure:  {forOperators, toLeader, brief, noRun},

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
	rpc.QueueServicePauseProcedure:  {forOperators, toLeader, brief, noRun},
	rpc.QueueServiceResumeProcedure: {forOperators, toLeader, brief, noRun},

	rpc.ScheduleServicePutProcedure:      {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServiceApplyProcedure:    {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServiceGetProcedure:      {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceListProcedure:     {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceRunsProcedure:     {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServicePreviewProcedure:  {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceCalendarProcedure: {forViewers, anyNode, brief, noRun},
	rpc.ScheduleServiceTriggerProcedure:  {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServicePauseProcedure:    {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServiceResumeProcedure:   {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServiceDeleteProcedure:   {forOperators, toLeader, brief, noRun},
	rpc.ScheduleServiceBackfillProcedure: {forOperators, toLeader, brief, noRun},

	rpc.SessionServiceListProcedure:  {forViewers, preferLeader, brief, noRun},
	rpc.SessionServiceDrainProcedure: {forOperators, toLeader, brief, noRun},

	rpc.StatsServiceHistoryProcedure:  {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceKindsProcedure:    {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceDatabaseProcedure: {forViewers, anyNode, brief, noRun},
	rpc.StatsServiceFailuresProcedure: {forViewers, anyNode, brief, noRun},
}

// row is what the engine knows of a method beyond its definition.
type row struct {
	need  need
	route servedBy
	lasts span
	scope scope
}

// need says who may call a method.
type need struct {
	open    bool        // anybody may
	peer    bool        // only other nodes may
	role    access.Role // callers whose role includes this one may
	worker  bool        // workers may as well
	changes bool        // a read-only engine refuses the call
}

var (
	forAnybody   = need{open: true}
	forViewers   = need{role: access.Viewer}
	forOperators = need{role: access.Operator, changes: true}
	forAdmins    = need{role: access.Admin, changes: true}
	forPeers     = need{peer: true}
	// The worker protocol steers nothing, so existing work continues under a read-only engine.
	forWorkers = need{role: access.Worker}
	// People with a link need no account. The method checks the link.
	forLinkHolders = need{open: true, changes: true}
	// Running handlers read the results of other jobs, and add to their own workflow.
	forViewersAndHandlers   = need{role: access.Viewer, worker: true}
	forOperatorsAndHandlers = need{role: access.Operator, worker: true, changes: true}
)

// servedBy says which node answers a call.
type servedBy uint8

const (
	// anyNode: the node that receives the call answers it.
	anyNode servedBy = iota
	// showsJobs: the answer depends on which jobs run. The route is preferLeader if only the
	// leader knows that (Routing.Blind), and anyNode otherwise.
	showsJobs
	// preferLeader: the leader answers best; without one the node itself does.
	preferLeader
	// toLeader: only the leader can answer. The call changes something, and may change it
	// again if it is repeated.
	toLeader
	// ofWorker: like toLeader, but the call is safe to repeat.
	ofWorker
)

// span says whether a call waits for events.
type span bool

const (
	brief span = false // it ends when its work is done
	long  span = true  // it waits for events, so an engine that stops has to end it
)

// scope says which runs a method is about, if its request names a flow that Again has made a chain of runs.
// flows.Resolve finds them. Whatever the scope, a path or the name of a call stays on the run that the request names.
type scope uint8

const (
	// noRun: the request does not name a run, or it names the lease of a worker.
	noRun scope = iota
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
	return i >= 0 && methods[path[i:]].lasts == long
}

// needOf returns who may call a method. Nobody may call an unknown one.
func needOf(path string) need {
	if strings.HasPrefix(path, "/grpc.reflection.") {
		return forViewers
	}
	return methods[path].need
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
