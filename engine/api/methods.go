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
// answers it, and how long it may last. Nobody may call a method without a row.
var methods = map[string]row{
	rpc.WorkflowServiceSubmitProcedure:       {forOperators, anyNode, brief},
	rpc.WorkflowServiceSubmitStreamProcedure: {forOperators, anyNode, brief},
	rpc.WorkflowServiceAppendProcedure:       {forOperatorsAndHandlers, toLeader, brief}, // a handler needs a lease: see Append
	rpc.WorkflowServiceGetProcedure:          {forViewers, showsJobs, brief},
	rpc.WorkflowServiceFindProcedure:         {forViewers, showsJobs, brief},
	rpc.WorkflowServiceFindIdsProcedure:      {forViewers, showsJobs, brief},
	rpc.WorkflowServiceListProcedure:         {forViewers, showsJobs, brief},
	rpc.WorkflowServiceGraphProcedure:        {forViewers, showsJobs, brief},
	rpc.WorkflowServiceNodesProcedure:        {forViewers, showsJobs, brief},
	rpc.WorkflowServiceWatchProcedure:        {forViewers, preferLeader, long},
	rpc.WorkflowServiceWaitProcedure:         {forViewers, preferLeader, long},
	rpc.WorkflowServiceWaitManyProcedure:     {forViewers, preferLeader, long},
	rpc.WorkflowServiceResultsProcedure:      {forViewersAndHandlers, anyNode, brief}, // only of jobs that have ended
	rpc.WorkflowServiceCancelProcedure:       {forOperators, toLeader, brief},
	rpc.WorkflowServiceRetryProcedure:        {forOperators, toLeader, brief},
	rpc.WorkflowServiceDismissProcedure:      {forOperators, toLeader, brief},
	rpc.WorkflowServiceDismissMarkProcedure:  {forOperators, toLeader, brief},
	rpc.WorkflowServiceSignalProcedure:       {forOperators, toLeader, brief},
	rpc.WorkflowServicePostProcedure:         {forOperators, toLeader, long},
	rpc.WorkflowServicePublishedProcedure:    {forViewers, anyNode, brief},
	rpc.WorkflowServiceGiveUpProcedure:       {forOperators, toLeader, brief},
	rpc.WorkflowServiceSealProcedure:         {forOperators, toLeader, brief},
	rpc.WorkflowServicePauseProcedure:        {forOperators, toLeader, brief},
	rpc.WorkflowServiceResumeProcedure:       {forOperators, toLeader, brief},
	rpc.WorkflowServiceDeleteProcedure:       {forOperators, anyNode, brief},
	rpc.WorkflowServiceMosaicProcedure:       {forViewers, showsJobs, brief},
	rpc.WorkflowServiceMembersProcedure:      {forViewers, showsJobs, brief},
	rpc.WorkflowServiceLineageProcedure:      {forViewers, showsJobs, brief},
	rpc.WorkflowServiceCriticalPathProcedure: {forViewers, showsJobs, brief},
	rpc.WorkflowServiceTimelineProcedure:     {forViewers, showsJobs, brief},
	rpc.WorkflowServiceEventsProcedure:       {forViewers, showsJobs, brief},

	rpc.WorkerServiceOpenSessionProcedure:  {forWorkers, ofWorker, brief},
	rpc.WorkerServicePollProcedure:         {forWorkers, ofWorker, long},
	rpc.WorkerServiceReportProcedure:       {forWorkers, ofWorker, brief},
	rpc.WorkerServiceHeartbeatProcedure:    {forWorkers, ofWorker, long},
	rpc.WorkerServiceCloseSessionProcedure: {forWorkers, ofWorker, brief},
	rpc.WorkerServiceReadStepsProcedure:    {forWorkers, ofWorker, brief},
	rpc.WorkerServiceStoreStepsProcedure:   {forWorkers, ofWorker, brief},
	rpc.WorkerServiceReadCallsProcedure:    {forWorkers, ofWorker, brief},
	rpc.WorkerServiceStoreCallsProcedure:   {forWorkers, ofWorker, brief},
	rpc.WorkerServiceCancelCallsProcedure:  {forWorkers, ofWorker, brief},
	rpc.WorkerServiceTellProcedure:         {forWorkers, ofWorker, brief},

	rpc.AccessServiceWhoAmIProcedure: {forAnybody, anyNode, brief},
	rpc.AccessServiceLoginProcedure:  {forAnybody, anyNode, brief},
	rpc.AccessServiceLogoutProcedure: {forAnybody, anyNode, brief},

	rpc.ApprovalServiceListProcedure:   {forViewers, anyNode, brief},
	rpc.ApprovalServiceDecideProcedure: {forOperators, toLeader, brief},
	rpc.ApprovalServiceLinkProcedure:   {forOperatorsAndHandlers, toLeader, brief}, // a handler only for its own workflow: see ownWork
	rpc.ApprovalServiceOpenProcedure:   {forAnybody, anyNode, brief},               // with a link
	rpc.ApprovalServiceAnswerProcedure: {forLinkHolders, toLeader, brief},

	rpc.BatchServiceListProcedure:     {forViewers, showsJobs, brief},
	rpc.BatchServiceGetProcedure:      {forViewers, showsJobs, brief},
	rpc.BatchServiceForecastProcedure: {forViewers, preferLeader, brief},

	rpc.AuditServiceListProcedure: {forViewers, anyNode, brief},

	rpc.ClusterServiceStatusProcedure:   {forViewers, anyNode, brief},
	rpc.ClusterServiceRemoveProcedure:   {forAdmins, toLeader, brief},
	rpc.ClusterServiceTransferProcedure: {forAdmins, toLeader, brief},
	rpc.ClusterServiceAdoptProcedure:    {forAdmins, anyNode, brief},

	rpc.FlowServiceGetProcedure:    {forViewers, showsJobs, brief},
	rpc.FlowServiceExportProcedure: {forViewers, showsJobs, brief}, // not if payloads are hidden: see rights

	rpc.JobServiceGetProcedure:       {forViewers, showsJobs, brief},
	rpc.JobServiceListProcedure:      {forViewers, showsJobs, brief},
	rpc.JobServiceExplainProcedure:   {forViewers, preferLeader, brief},
	rpc.JobServiceGroupsProcedure:    {forViewers, showsJobs, brief},
	rpc.JobServiceRelativesProcedure: {forViewers, showsJobs, brief},
	rpc.JobServiceRunNowProcedure:    {forOperators, toLeader, brief},
	rpc.JobServiceRetryWithProcedure: {forOperators, toLeader, brief},

	rpc.LimitServiceListProcedure:      {forViewers, preferLeader, brief},
	rpc.LimitServicePutProcedure:       {forOperators, toLeader, brief},
	rpc.LimitServiceDeleteProcedure:    {forOperators, toLeader, brief},
	rpc.LimitServiceCloseProcedure:     {forOperators, toLeader, brief},
	rpc.LimitServiceOpenProcedure:      {forOperators, toLeader, brief},
	rpc.LimitServiceResourcesProcedure: {forViewers, preferLeader, brief},

	rpc.LiveServiceWatchProcedure: {forViewers, preferLeader, long},
	rpc.LiveServiceLookProcedure:  {forViewers, preferLeader, brief},

	rpc.OperationServiceCountProcedure: {forViewers, showsJobs, brief},
	rpc.OperationServiceStartProcedure: {forOperators, toLeader, brief},
	rpc.OperationServiceGetProcedure:   {forViewers, showsJobs, brief},
	rpc.OperationServiceListProcedure:  {forViewers, showsJobs, brief},
	rpc.OperationServiceStopProcedure:  {forOperators, toLeader, brief},

	rpc.PeerServiceMeetProcedure:     {forPeers, anyNode, brief},
	rpc.PeerServiceJoinProcedure:     {forPeers, anyNode, brief},
	rpc.PeerServiceHintProcedure:     {forPeers, anyNode, brief},
	rpc.PeerServiceDescribeProcedure: {forPeers, anyNode, brief},
	rpc.PeerServiceReachProcedure:    {forPeers, anyNode, brief},
	rpc.PeerServiceReplaceProcedure:  {forPeers, anyNode, brief},

	rpc.ProgressServiceGetProcedure:         {forViewers, preferLeader, long},
	rpc.ProgressServiceLogsProcedure:        {forViewers, preferLeader, long},
	rpc.ProgressServiceCreateTokenProcedure: {forOperators, anyNode, brief},

	rpc.QueueServiceListProcedure:   {forViewers, preferLeader, brief},
	rpc.QueueServicePauseProcedure:  {forOperators, toLeader, brief},
	rpc.QueueServiceResumeProcedure: {forOperators, toLeader, brief},

	rpc.ScheduleServicePutProcedure:      {forOperators, toLeader, brief},
	rpc.ScheduleServiceApplyProcedure:    {forOperators, toLeader, brief},
	rpc.ScheduleServiceGetProcedure:      {forViewers, anyNode, brief},
	rpc.ScheduleServiceListProcedure:     {forViewers, anyNode, brief},
	rpc.ScheduleServiceRunsProcedure:     {forViewers, anyNode, brief},
	rpc.ScheduleServicePreviewProcedure:  {forViewers, anyNode, brief},
	rpc.ScheduleServiceCalendarProcedure: {forViewers, anyNode, brief},
	rpc.ScheduleServiceTriggerProcedure:  {forOperators, toLeader, brief},
	rpc.ScheduleServicePauseProcedure:    {forOperators, toLeader, brief},
	rpc.ScheduleServiceResumeProcedure:   {forOperators, toLeader, brief},
	rpc.ScheduleServiceDeleteProcedure:   {forOperators, toLeader, brief},
	rpc.ScheduleServiceBackfillProcedure: {forOperators, toLeader, brief},

	rpc.SessionServiceListProcedure:  {forViewers, preferLeader, brief},
	rpc.SessionServiceDrainProcedure: {forOperators, toLeader, brief},

	rpc.StatsServiceHistoryProcedure:  {forViewers, anyNode, brief},
	rpc.StatsServiceKindsProcedure:    {forViewers, anyNode, brief},
	rpc.StatsServiceDatabaseProcedure: {forViewers, anyNode, brief},
	rpc.StatsServiceFailuresProcedure: {forViewers, anyNode, brief},
}

// row is what the engine knows of a method beyond its definition.
type row struct {
	need  need
	route route
	lasts span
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

// route says which node answers a call.
type route uint8

const (
	// anyNode: the node that receives the call answers it.
	anyNode route = iota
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
