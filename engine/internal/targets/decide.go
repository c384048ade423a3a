package targets

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/reach"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// No event says that a run has been created. So a wait looks for it again after half the time that it has looked so
// far, within these bounds. A run that is coming is also watched for its end, so its pauses may be longer.
const (
	minSearchPause  = 50 * time.Millisecond
	maxMissingPause = 2 * time.Second
	maxComingPause  = time.Minute
)

// Decision says what becomes of a wait.
type Decision struct {
	Wait // its row as it is to be stored
	// Outcome is 0 unless the wait has to end now.
	Outcome    dag.Outcome
	Result     []byte
	Error      string
	ErrorCodes errcode.Set

	before db.ReadRunWaitsRow
}

// Decide returns a decision for each wait. It reads only to check the rights of restricted callers.
func Decide(ctx context.Context, q *db.Queries, waits []Wait) ([]Decision, error) {
	denied, err := findDenied(ctx, q, waits)
	if err != nil {
		return nil, err
	}
	decisions := make([]Decision, len(waits))
	for i, w := range waits {
		decisions[i] = Decision{Wait: w, before: w.ReadRunWaitsRow}
		decisions[i].decide(denied[i])
	}
	return decisions, nil
}

// decide fills in the decision. denied is the maker of the wait if the target is out of its reach, and otherwise nil.
func (d *Decision) decide(denied *model.Restriction) {
	d.Open = d.State != tables.StateEnded
	d.DueAt = pgtype.Timestamptz{}
	d.SoughtSince = pgtype.Timestamptz{}
	switch phase := d.Other.Phase; {
	case !d.Open:
	case !d.isReleased():
		if d.hasStoredTarget() && denied == nil {
			d.noteFound()
		}
	case phase == Missing:
		d.followSearch()
	case phase == Coming:
		d.Target = d.Other.Anchor
		d.searchAgain(maxComingPause)
	case denied != nil:
		d.forgetRun()
		d.end(target.End{Outcome: heddlev1.Outcome_OUTCOME_FAILED, Error: target.Denied(d.WorkflowID.String(), d.Describe(), denied.Caller), ErrorCodes: errcode.Denied})
	default:
		d.noteFound()
		d.followTarget()
	}
}

// followSearch decides about a released wait whose run does not exist.
func (d *Decision) followSearch() {
	end := d.search(d.timeSought()).End(d.Describe())
	if end.Outcome == 0 {
		d.searchAgain(d.maxSearchPause())
		return
	}
	d.end(end)
	d.forgetRun()
}

// followTarget decides about a released wait whose run has been found.
func (d *Decision) followTarget() {
	other := d.Other
	found := target.Found{
		IsOwnRun:     other.Live == d.WorkflowID && d.address().isWholeRun(),
		LacksNode:    other.Phase == NoNode,
		Outcome:      heddlev1.Outcome(other.Outcome),
		MayBeRetried: d.IsBeingRepaired,
		Job:          target.End{Outcome: heddlev1.Outcome(other.JobOutcome), Result: other.Result, Error: other.Error, ErrorCodes: errcode.Set(other.ErrorCodes)},
	}
	switch end := found.End(d.Describe()); {
	case end.Outcome != 0:
		d.end(end)
	case other.Phase == Ended: // no event will say that the operation has ended without retrying the target
		d.searchAgain(d.maxSearchPause())
	}
}

func (d *Decision) end(end target.End) {
	d.Outcome = dag.Outcome(end.Outcome)
	d.Result = end.Result
	d.Error = end.Error
	d.ErrorCodes = end.ErrorCodes
	d.Open = false
}

func (d *Decision) noteFound() {
	d.Target = d.Other.Anchor
	d.Found = true
}

// forgetRun lets a retry of the wait search anew.
func (d *Decision) forgetRun() {
	d.Found = false
	if d.UniqueKey != "" {
		d.Target = uid.Workflow{}
	}
}

func (d *Decision) timeSought() time.Duration {
	if !d.before.SoughtSince.Valid {
		return 0
	}
	return d.Now.Time.Sub(d.before.SoughtSince.Time)
}

// maxSearchPause returns the longest pause of a wait that no event will wake. It grows once the grace is over.
func (d *Decision) maxSearchPause() time.Duration {
	graces := max(int64(d.timeSought()/target.Grace), 1)
	return min(time.Duration(graces)*maxMissingPause, maxComingPause)
}

func (d *Decision) searchAgain(maxPause time.Duration) {
	sought := d.timeSought()
	d.SoughtSince = tables.TimeParam(d.Now.Time.Add(-sought))
	d.DueAt = tables.TimeParam(d.Now.Time.Add(min(max(sought/2, minSearchPause), maxPause)))
}

// Postpone takes a decision back that could not be written. The next sweep examines the wait again.
func (d *Decision) Postpone() {
	*d = Decision{Wait: Wait{ReadRunWaitsRow: d.before, Other: d.Other}, before: d.before}
	d.DueAt = pgtype.Timestamptz{}
}

// Updates returns the changes that decisions make in the table run_waits.
func Updates(decisions []Decision) (p db.UpdateRunWaitsParams) {
	for i := range decisions {
		d := &decisions[i]
		hasTimes := d.DueAt.Valid || d.before.DueAt.Valid || d.before.SoughtSince.Valid
		if !hasTimes && d.Open == d.before.Open && d.Found == d.before.Found && d.Target == d.before.Target {
			continue
		}
		p.Ids = append(p.Ids, d.WorkflowID)
		p.Nodes = append(p.Nodes, d.Node)
		p.Lives = append(p.Lives, d.Life)
		p.Opens = append(p.Opens, d.Open)
		p.Founds = append(p.Founds, d.Found)
		p.Targets = append(p.Targets, d.Target)
		p.DueAts = append(p.DueAts, d.DueAt)
		p.SoughtSinces = append(p.SoughtSinces, d.SoughtSince)
	}
	return p
}

// hasStoredTarget reports whether the wait leads to a run that exists. A key leads to none before the wait is released.
func (w *Wait) hasStoredTarget() bool {
	return w.Other.Phase != Missing && w.Other.Phase != Coming && (w.isReleased() || !w.hasUnresolvedKey())
}

// findDenied returns the makers of the waits whose targets are out of their reach, by the index of the wait.
//
// A target is checked when it is found, and again when it has ended, since it may have grown beyond a scope. Workers are
// spared the second check: they may read a run while it has a job for them, which is never so after its end.
func findDenied(ctx context.Context, q *db.Queries, waits []Wait) (map[int]*model.Restriction, error) {
	var claims []model.Claim
	var indexes []int
	makers := map[string]*model.Restriction{} // equal claims are decided once, so equal makers must share a pointer
	for i := range waits {
		w := &waits[i]
		if w.Reach == nil || !w.hasStoredTarget() || w.Other.Live == w.WorkflowID {
			continue
		}
		by := makers[string(w.Reach)]
		if by == nil {
			var r heddlev1.TargetReach
			if err := proto.Unmarshal(w.Reach, &r); err != nil {
				return nil, fmt.Errorf("decode the permissions of the caller that created wait node %s: %w", w.Job(), err)
			}
			by = &model.Restriction{Caller: r.GetCaller(), Queues: r.GetQueues(), Tenant: r.GetTenant(), SeesScope: r.GetSeesScope(), RunsJobs: r.GetRunsJobs()}
			makers[string(w.Reach)] = by
		}
		isAboutToEnd := w.isReleased() && w.Other.Phase == Ended
		if !w.Found || w.Target != w.Other.Anchor || isAboutToEnd && !by.RunsJobs {
			claims = append(claims, model.Claim{By: by, Run: w.Other.Live, AsHandler: true})
			indexes = append(indexes, i)
		}
	}
	answers, err := reach.Decide(ctx, q, claims)
	denied := map[int]*model.Restriction{}
	for i, answer := range answers {
		if answer != model.InReach {
			denied[indexes[i]] = claims[i].By
		}
	}
	return denied, err
}
