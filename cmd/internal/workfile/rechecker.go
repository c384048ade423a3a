package workfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// Rechecker applies an Exclusion to rows, with the files as they are at each call. It parses a file again only when that
// has changed. It is safe for concurrent use.
//
// One look at the files serves all calls that began before it. Otherwise a large file that keeps changing would be parsed
// for each call.
type Rechecker struct {
	exclusion *Exclusion
	turn      chan struct{} // full during a call

	// calls numbers the calls as they begin, and call is the one that has the turn. exceptServes and whereServes are the last
	// call that had begun before the latest look at those files.
	calls                           atomic.Uint64
	call, exceptServes, whereServes uint64

	// sizes has the size of each file when it was last read without an error.
	sizes map[string]int64

	// except is nil if its files could not be read. exceptColumns are those of the row for which they were read.
	except        *suppression
	exceptColumns []string
	exceptErr     error
	exceptSources []*fileVersion
	newWarnings   []string
	unfinished    []unfinishedLine // all that were ever seen, because a file may be read while it is being rewritten

	// where has the verdict for each id that the list has, by the keys of idKeys.
	where       map[rows.Digest]whereVerdict
	whereErr    error
	whereSource *fileVersion
}

// whereVerdict is what where says about the rows with one id. The zero value excludes them.
type whereVerdict struct {
	isKept bool
	// doubt is set if the rows leave that unclear.
	doubt string
}

// Verdict is what the files say about a row.
type Verdict struct {
	// Why is ExceptedWhenDue or NotKeptWhenDue if the row is excluded, and otherwise empty.
	Why string
	// Doubt is set if it is unclear whether the files exclude the row. It says why, and how to resolve that.
	Doubt string
	// Warnings are those that a submission would print about the suppression lists. Only the first call after a change has them.
	Warnings []string
}

// NewRechecker returns a Rechecker that has not read anything yet.
func NewRechecker(x *Exclusion) *Rechecker {
	r := &Rechecker{exclusion: x, turn: make(chan struct{}, 1), unfinished: slices.Clone(x.Unfinished), sizes: map[string]int64{}}
	for i, path := range x.Files()[:min(len(x.Files()), len(x.Sizes))] {
		r.sizes[path] = x.Sizes[i]
	}
	return r
}

// Check says whether the files exclude a row, which must have its Columns. cells are those that the row's job is about
// to use; a retry may have corrected them. An error means that the files cannot tell.
func (r *Rechecker) Check(ctx context.Context, stored rows.Row, cells map[string]string) (Verdict, error) {
	call := r.calls.Add(1)
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return Verdict{}, context.Cause(ctx)
	}
	r.call = call
	verdict, err := r.judge(ctx, stored, cells)
	verdict.Warnings, r.newWarnings = r.newWarnings, nil
	return verdict, err
}

// beginLook reports whether the call has to look at some files, because it began after the latest look at them.
func (r *Rechecker) beginLook(serves *uint64) bool {
	if r.call <= *serves {
		return false
	}
	*serves = r.calls.Load()
	return true
}

func (r *Rechecker) exceptHasChanged() bool {
	return r.exceptSources == nil || isIOError(r.exceptErr) || slices.ContainsFunc(r.exceptSources, (*fileVersion).hasChanged)
}

func (r *Rechecker) judge(ctx context.Context, stored rows.Row, cells map[string]string) (Verdict, error) {
	versions := []rows.Row{stored.WithCells(nil, r.exclusion.ID)}
	if changed := stored.WithCells(cells, r.exclusion.ID); !slices.Equal(changed.Cells, versions[0].Cells) {
		versions = append(versions, changed)
	}
	var unknown error
	var doubt string
	for _, row := range versions {
		excepted, exceptErr := r.judgeExcept(ctx, row)
		if excepted.why != "" {
			return Verdict{Why: rows.ExceptedWhenDue}, nil
		}
		where, whereErr := r.judgeWhere(ctx, row)
		if where == (whereVerdict{}) {
			return Verdict{Why: rows.NotKeptWhenDue}, nil
		}
		unknown, doubt = cmp.Or(unknown, exceptErr, whereErr), cmp.Or(doubt, excepted.doubt, where.doubt)
	}
	if unknown != nil {
		return Verdict{}, unknown
	}
	return Verdict{Doubt: doubt}, nil
}

// isIOError reports whether an error may pass although the file stays the same.
func isIOError(err error) bool { return errors.As(err, new(*fs.PathError)) }

func (r *Rechecker) judgeExcept(ctx context.Context, row rows.Row) (exceptVerdict, error) {
	if len(r.exclusion.Except) == 0 {
		return exceptVerdict{}, nil
	}
	if (r.beginLook(&r.exceptServes) && r.exceptHasChanged()) || r.needsOtherColumns(row) {
		r.readExcept(ctx, row)
	}
	if r.except == nil {
		return exceptVerdict{}, r.exceptErr
	}
	return r.except.judge(cellsOf(row.Columns, row)), nil
}

// needsOtherColumns reports whether the suppression lists could mean something else for this row, because they may name a
// column that only some rows of a series have.
func (r *Rechecker) needsOtherColumns(row rows.Row) bool {
	if slices.Equal(row.Columns, r.exceptColumns) {
		return false
	}
	return r.except == nil || slices.ContainsFunc(r.except.lists, func(list *suppressionList) bool {
		return list.column != "" && storedColumnAt(row.Columns, list.column) < 0
	})
}

func (r *Rechecker) readExcept(ctx context.Context, row rows.Row) {
	r.exceptSources, r.exceptColumns = nil, row.Columns
	for _, path := range r.exclusion.Except {
		r.exceptSources = append(r.exceptSources, versionOf(ctx, path, r.earlierSize(path)))
	}
	x := *r.exclusion
	x.Unfinished = r.unfinished
	r.except, r.exceptErr = readSuppression(&x, row.Columns)
	if r.exceptErr != nil {
		return
	}
	r.newWarnings = r.except.warnings()
	r.noteSizes(r.exceptSources...)
	for _, line := range r.except.unfinishedLines() {
		if !slices.Contains(r.unfinished, line) {
			r.unfinished = append(r.unfinished, line)
		}
	}
}

// earlierSize assumes that a file of unknown size has shrunk. A series stores no sizes.
func (r *Rechecker) earlierSize(path string) int64 {
	if size, isKnown := r.sizes[path]; isKnown {
		return size
	}
	return math.MaxInt64
}

func (r *Rechecker) noteSizes(versions ...*fileVersion) {
	for _, v := range versions {
		if v.info != nil {
			r.sizes[v.path] = v.info.Size()
		}
	}
}

// judgeWhere keeps a row that the list no longer has, and also if it returns an error.
func (r *Rechecker) judgeWhere(ctx context.Context, row rows.Row) (whereVerdict, error) {
	if len(r.exclusion.Where) == 0 {
		return whereVerdict{isKept: true}, nil
	}
	if r.beginLook(&r.whereServes) && (isIOError(r.whereErr) || r.whereSource.hasChanged()) {
		r.whereSource = versionOf(ctx, r.exclusion.File, r.earlierSize(r.exclusion.File))
		r.where, r.whereErr = r.readWhere()
		if r.whereErr == nil {
			r.noteSizes(r.whereSource)
		}
	}
	for _, key := range r.idKeys(row.ID) {
		if verdict, isListed := r.where[key]; isListed {
			return verdict, nil
		}
	}
	return whereVerdict{isKept: true}, r.whereErr
}

// maxRowsAllLeaving is the longest list of which it is plausible that where no longer keeps any row.
const maxRowsAllLeaving = 10

// readWhere keeps an ID if where keeps one of its rows, unless a later row may have withdrawn the consent.
func (r *Rechecker) readWhere() (map[rows.Digest]whereVerdict, error) {
	x := r.exclusion
	verdicts, count, dropsAll := map[rows.Digest]whereVerdict{}, 0, true
	laterRowsCount := canWithdraw(x.Where, x.Recipients, x.ID)
	for row, err := range readTable(x.File, x.tableOptions()) {
		if err != nil {
			return nil, err
		}
		id := original(row, row.Get(x.ID))
		why, unclear := whyNotKept(x.Where, row)
		for _, key := range r.idKeys(id) {
			verdict := verdicts[key]
			switch {
			case unclear != nil && (!verdict.isKept || laterRowsCount):
				verdict = whereVerdict{doubt: fmt.Sprintf("%s: %s: %v", x.File, row.Where(), unclear)}
			case why == "":
				verdict = whereVerdict{isKept: true}
			case verdict.isKept && laterRowsCount:
				verdict = whereVerdict{doubt: x.File + ": " + whyWithdrawn(id, row.Where())}
			}
			verdicts[key] = verdict
		}
		count, dropsAll = count+1, dropsAll && why != ""
	}
	if dropsAll && count > maxRowsAllLeaving { // A skipped job cannot be retried, so an accident must not skip all.
		return nil, fmt.Errorf(`%s: the "where" filter no longer matches any of its %s; check whether the spelling of the values changed; `+
			"if this is intended, %s", x.File, english.Count(count, "row"), r.releaseAdvice())
	}
	return verdicts, nil
}

// releaseAdvice says how to skip the jobs that wait because where no longer keeps any row.
func (r *Rechecker) releaseAdvice() string {
	if r.exclusion.OfSeries {
		return `exclude the waiting rows with "heddle leave-out", or add their IDs to the suppression list (except)`
	}
	return `skip the waiting rows with "heddle run FILE --drop-rows" or "heddle leave-out", and the rest of the run continues`
}

// idKeys returns the keys under which an id is looked up, the exact one first. A spreadsheet may have saved 0042 as 42
// since the list was read. In a series, those are one id anyway.
func (r *Rechecker) idKeys(id string) []rows.Digest {
	exact := rows.DigestOf(rows.Identity(strings.TrimSpace(id)))
	number := rows.PlainNumber(id)
	switch {
	case number == "":
		return []rows.Digest{exact}
	case r.exclusion.OfSeries:
		return []rows.Digest{rows.DigestOf(number)}
	}
	return []rows.Digest{exact, rows.DigestOf("\x00" + number)}
}
