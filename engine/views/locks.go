package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
)

// A lock is made of flows: a claim asks for a place, and a keeper waits for the ends of the holders. This file reads
// those flows, so that people see the lock and its holders instead.

// maxHoldersNamed bounds the holders of a lock in a sentence.
const maxHoldersNamed = 3

// lockWait is the lock that a claim asks for.
type lockWait struct {
	lock    string
	keeper  uid.Job // zero if it is not known, or has yet to start
	holders int
	named   []*heddlev1.RunName // the first of the holders that the caller may see
}

// text completes "it is waiting".
func (w *lockWait) text() string { return "for the lock " + w.lock + w.heldBy() }

func (w *lockWait) heldBy() string {
	var names []string
	for _, run := range w.named {
		names = append(names, run.GetName())
	}
	switch unnamed := w.holders - len(names); {
	case w.holders == 0:
		return ""
	case unnamed == 1:
		names = append(names, "another flow")
	case unnamed > 1:
		names = append(names, fmt.Sprintf("%d other flows", unnamed))
	}
	return ", held by " + joinInSentence(names, "and")
}

// hasKind reports whether the jobs of a route have a kind.
func (v *Views) hasKind(ctx context.Context, route int32, kind string) (bool, error) {
	r, err := v.writer.Route(ctx, route)
	return r.Kind == kind, err
}

// readLockWait returns the lock that a job asks for, or nil if it is not a claim.
func (v *Views) readLockWait(ctx context.Context, row *jobRow) (*lockWait, error) {
	isClaim, err := v.hasKind(ctx, row.Route, builtin.ClaimKind)
	if err != nil || !isClaim {
		return nil, err
	}
	args, _, err := v.readArgsAndResult(ctx, uid.Job{Workflow: row.WorkflowID, Node: row.Node}, row.Flags)
	if err != nil {
		return nil, err
	}
	keeperKey := builtin.KeeperKeyOfClaim(args)
	if keeperKey == "" {
		return &lockWait{lock: builtin.LockOfCall(row.Name)}, nil
	}
	wait := &lockWait{lock: builtin.LockOfKeeper(keeperKey)}
	keepers, err := v.readDB.RunsOfKey(ctx, db.RunsOfKeyParams{Key: keeperKey, MaxRows: 1})
	if err != nil || len(keepers) == 0 {
		return wait, err
	}
	wait.keeper = uid.Job{Workflow: keepers[0], Node: 1}
	return wait, v.readHolders(ctx, wait, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
}

// readLockWaitOfCall is readLockWait for an open call of a flow.
func (v *Views) readLockWaitOfCall(ctx context.Context, id uid.Workflow, call db.OpenCallsRow) (*lockWait, error) {
	if !strings.HasPrefix(call.Name, builtin.LockCallPrefix) {
		return nil, nil
	}
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: call.Node})
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return v.readLockWait(ctx, &rows[0])
}

// readHolders finds the flows for whose ends the keeper is waiting. The claim that asks may be among them, just before it learns so.
func (v *Views) readHolders(ctx context.Context, wait *lockWait, claim uid.Job) error {
	run := wait.keeper.Workflow
	nodes, err := v.readDB.ReleasedRunWaitsIn(ctx, db.ReleasedRunWaitsInParams{ID: run, MaxRows: maxNodesInReason})
	if err != nil {
		return err
	}
	watches, err := targets.Read(ctx, v.readDB, jobsOfNodes(run, nodes))
	if err != nil {
		return err
	}
	var holders []uid.Job
	for i := range watches {
		other := watches[i].Other
		if holder := (uid.Job{Workflow: other.Live, Node: other.Node}); other.Phase == targets.Open && holder != claim {
			holders = append(holders, holder)
		}
	}
	wait.holders = len(holders)
	holders, err = v.visibleJobs(ctx, holders)
	if err != nil {
		return err
	}
	holders = holders[:min(len(holders), maxHoldersNamed)]
	keys, err := v.readRunKeys(ctx, holders)
	for _, holder := range holders {
		wait.named = appendRun(wait.named, keys.nameOf(holder))
	}
	return err
}

// readWaitOfLockFlow is readFlowWait for a claim or a keeper, whose calls and signals would mean nothing to people.
// It returns nil for any other flow.
func (v *Views) readWaitOfLockFlow(ctx context.Context, row *jobRow) (*flowWait, error) {
	route, err := v.writer.Route(ctx, row.Route)
	if err != nil || !builtin.IsLockKind(route.Kind) {
		return nil, err
	}
	if route.Kind == builtin.ClaimKind {
		wait, err := v.readLockWait(ctx, row)
		if err != nil {
			return nil, err
		}
		return &flowWait{text: "it is waiting " + wait.text(), holders: wait.named, ofClaim: wait}, nil
	}
	key, err := v.readKeeperKey(ctx, row.WorkflowID)
	if err != nil {
		return nil, err
	}
	wait := &lockWait{lock: builtin.LockOfKeeper(key), keeper: uid.Job{Workflow: row.WorkflowID, Node: row.Node}}
	err = v.readHolders(ctx, wait, uid.Job{})
	return &flowWait{text: "this flow manages the lock " + wait.lock + wait.heldBy(), holders: wait.named}, err
}

// explainEndlessClaim says why a parked claim may never get its place.
func (v *Views) explainEndlessClaim(ctx context.Context, row *jobRow, wait *lockWait) ([]*heddlev1.Reason, error) {
	nodes, err := v.newCircleSearch(nil).releasedWaitsInside(ctx, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	}
	reasons, err := v.explainCircle(ctx, nodes)
	if err != nil || wait.keeper.Node == 0 {
		return reasons, err
	}
	troubles, err := v.readDB.FlowTroubles(ctx, db.FlowTroublesParams{
		Ids:   []uid.Workflow{wait.keeper.Workflow},
		Nodes: []int32{wait.keeper.Node},
		First: wait.keeper.Workflow,
		Last:  wait.keeper.Workflow,
	})
	if len(troubles) > 0 && stuckFromRow(&troubles[0]) != nil {
		text := fmt.Sprintf("the lock %s is stuck, so no flow can acquire it; the admin page's overview shows the error", wait.lock)
		reasons = append(reasons, &heddlev1.Reason{Code: "stuck", Text: text})
	}
	return reasons, err
}

// KeepsLock reports whether a run is the keeper of a lock, and has not been cancelled.
func (v *Views) KeepsLock(ctx context.Context, run uid.Workflow) (bool, error) {
	key, err := v.readKeeperKey(ctx, run)
	if key == "" {
		return false, err
	}
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: run, Node: 1})
	return len(rows) > 0 && rows[0].Outcome == 0 && rows[0].Flags&tables.FlagStopping == 0, err
}

// whyKeeperStays is the reason that a dry run gives for what withoutKeepers leaves out.
const whyKeeperStays = "it is the keeper of a lock; cancel it without force, which waits for the holders"

// operationRequest is the request that starts an operation, or that counts its jobs.
type operationRequest interface {
	GetAction() heddlev1.Action
	GetForce() bool
}

// withoutKeepers removes the keepers of locks from the rows of a forced cancellation, and passes each to passOver.
// A new keeper would grant the lock while it is still held. As with KeepsLock, one that was cancelled before is not spared.
func (v *Views) withoutKeepers(ctx context.Context, req operationRequest, rows []jobRow, passOver func(*jobRow)) (rest []jobRow, err error) {
	if req.GetAction() != heddlev1.Action_ACTION_CANCEL || !req.GetForce() {
		return rows, nil
	}
	rest = rows[:0]
	for i := range rows {
		isKeeper := false
		if rows[i].Flags&(tables.FlagFlow|tables.FlagStopping) == tables.FlagFlow {
			isKeeper, err = v.hasKind(ctx, rows[i].Route, builtin.KeeperKind)
			if err != nil {
				return nil, err
			}
		}
		if isKeeper {
			passOver(&rows[i])
		} else {
			rest = append(rest, rows[i])
		}
	}
	return rest, nil
}

// readKeeperKey returns the unique key of a run if that is the keeper of a lock, and otherwise "".
func (v *Views) readKeeperKey(ctx context.Context, run uid.Workflow) (string, error) {
	keys, err := v.readDB.KeysOfRuns(ctx, []uid.Workflow{run})
	if err != nil || len(keys) == 0 || !strings.HasPrefix(keys[0].Key, builtin.KeeperKeyPrefix) {
		return "", err
	}
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: run, Node: 1})
	if err != nil || len(rows) == 0 {
		return "", err
	}
	isKeeper, err := v.hasKind(ctx, rows[0].Route, builtin.KeeperKind)
	if !isKeeper {
		return "", err
	}
	return keys[0].Key, nil
}

// showAwaitedLocks sets Lock in the standings of those flows that wait for one.
func (v *Views) showAwaitedLocks(ctx context.Context, standings map[uid.Job]*heddlev1.Standing) error {
	params := db.AwaitedClaimsParams{Kind: builtin.ClaimKind}
	var asked []*heddlev1.Standing
	for job, s := range standings {
		if s.GetWaitingFor() == heddlev1.WaitingFor_WAITING_FOR_JOB && strings.HasPrefix(s.GetCall(), builtin.LockCallPrefix) {
			params.Ids = append(params.Ids, job.Workflow)
			params.Nodes = append(params.Nodes, job.Node)
			asked = append(asked, s)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	claims, err := v.readDB.AwaitedClaims(ctx, params)
	if err != nil {
		return fmt.Errorf("read the locks that flows wait for: %w", err)
	}
	for _, claim := range claims {
		s := asked[claim.Ord-1]
		s.Lock = cmp.Or(builtin.LockOfKeeper(builtin.KeeperKeyOfClaim(claim.Args)), builtin.LockOfCall(s.GetCall()))
	}
	return nil
}

// hidesInternals reports whether a list of jobs leaves out those that Heddle makes for itself.
func hidesInternals(req *heddlev1.JobServiceListRequest) bool {
	f := req.GetFilter()
	asksForThem := cmp.Or(req.GetKind(), f.GetKind(), f.GetName(), f.GetUnique(), f.GetId()) != "" || f.GetStuck() || f.GetMailboxFilling()
	return req.GetHideInternals() && !asksForThem
}

// statesThatNeedSomebody are those in which a job of Heddle's own is listed all the same, since a problem may lead to it.
var statesThatNeedSomebody = []heddlev1.State{heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RETRYABLE, heddlev1.State_STATE_FAILED}

// internalRoutes has the kinds of the routes whose jobs may be Heddle's own.
type internalRoutes map[int32]string

func (v *Views) readInternalRoutes(ctx context.Context) (internalRoutes, error) {
	all, err := v.readDB.ListRoutes(ctx)
	found := internalRoutes{model.RouteEnded: builtin.EndedKind}
	for _, route := range all {
		if builtin.IsLockKind(route.Kind) || route.Kind == builtin.RecordKind {
			found[route.ID] = route.Kind
		}
	}
	return found, err
}

// hides reports whether a list leaves a job out. The waits of a keeper fail whenever a holder does, so no state brings a wait back.
func (routes internalRoutes) hides(r *jobRow, state heddlev1.State) bool {
	kind := routes[r.Route]
	if kind == "" || !builtin.IsInternal(kind, r.Name, r.Flags&tables.FlagCall != 0) {
		return false
	}
	return kind == builtin.EndedKind || !slices.Contains(statesThatNeedSomebody, state)
}

// withoutKeepers returns a search that leaves out the flows that keep locks.
func withoutKeepers(search workflowSearch) workflowSearch {
	keep := search.Keep
	search.Keep = func(w *db.Workflow) bool {
		isKeeper := w.Flags&tables.FlagFlow != 0 && flow.Prefix+textOrEmpty(w.Name) == builtin.KeeperKind
		return !isKeeper && (keep == nil || keep(w))
	}
	return search
}
