package readyworker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// seriesReading is one reading of the list of a series. It keeps nothing of its own: a run takes the key of its row in
// the transaction that creates it. So a reading may be killed at any point, and two may overlap.
type seriesReading struct {
	fileRunner
	args workfile.RunArgs
	file *workfile.File
	api  workerhook.Series

	// found is the engine's answer about the series, and newRows the number of rows that are due to start.
	found   *heddlev1.FindRowsResponse
	newRows int
	// goneRows is the number of rows that a question was about, and that the list no longer has.
	goneRows int

	started, submittedBytes int
	unsent                  []*heddlev1.Submission
	faults                  []string // of rows whose runs cannot be made
}

// usualRows is how many new rows a reading starts without a question, however few the series has had.
const usualRows = 100

// readSeries starts the runs of the new rows, or asks about them first.
func (r fileRunner) readSeries(ctx context.Context, args workfile.RunArgs, file *workfile.File) (runResult, error) {
	s := &seriesReading{fileRunner: r, args: args, file: file, api: workerhook.From(ctx).Series()}
	if err := s.read(ctx, nil); err != nil {
		return runResult{}, err
	}
	reason, err := s.reasonToAsk(ctx)
	if err != nil {
		return runResult{}, err
	}
	if reason != "" {
		return s.ask(ctx, reason, 1)
	}
	return s.start(ctx)
}

// read finds the rows that are new. If among is not nil, it passes over the others.
func (s *seriesReading) read(ctx context.Context, among map[string]bool) error {
	if err := s.file.Check(); err != nil {
		return heddle.NoRetry(err)
	}
	hashes, err := s.file.RowHashes(ctx)
	if err != nil {
		return faultOfFiles(ctx, err)
	}
	s.goneRows = len(among)
	for _, hash := range hashes {
		if among[hash] {
			s.goneRows--
		}
	}
	isNew := map[string]bool{}
	for part := range slices.Chunk(hashes, series.MaxRows) {
		s.found, err = s.api.FindRows(ctx, &heddlev1.FindRowsRequest{Name: s.file.Name, Rows: part})
		if err != nil {
			return seriesRefusal(err)
		}
		for _, hash := range s.found.GetNewRows() {
			isNew[hash] = among == nil || among[hash]
		}
	}
	s.newRows, err = s.file.ReadNewRows(ctx, isNew)
	return faultOfFiles(ctx, err)
}

// faultOfFiles fails a reading for good, so that the schedule shows it. Its next time reads the files again.
func faultOfFiles(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return heddle.NoRetry(err)
}

// seriesRefusal says what to do if the engine will not serve a series for this worker.
func seriesRefusal(err error) error {
	if errors.Is(err, heddle.ErrDenied) {
		return heddle.NoRetry(workerhook.WithSummary(fmt.Errorf("%s: %w", needsSubmitter, err), needsSubmitter))
	}
	return err
}

const needsSubmitter = "a series submits a new run for each row, so this worker needs a token with the role worker+submitter"

// reasonToAsk returns why the new rows must not start without a person, or an empty text.
func (s *seriesReading) reasonToAsk(ctx context.Context) (string, error) {
	hasOtherID, err := s.updateFacts(ctx)
	switch {
	case err != nil || s.newRows == 0:
		return "", seriesRefusal(err)
	case !s.found.GetHasBegun():
		return "The series has not started for any row yet.", nil
	case hasOtherID:
		return fmt.Sprintf("The ID column changed to %q, so these rows may already have received the series under other IDs.", s.file.IDColumn()), nil
	case s.newRows <= usualRows:
		return "", nil
	}
	history, err := s.api.FindRows(ctx, &heddlev1.FindRowsRequest{Name: s.file.Name, WithHistory: true})
	busiest := int(history.GetBusiestDay())
	if err != nil || s.newRows <= 2*busiest {
		return "", err
	}
	return fmt.Sprintf("That is unusually many new rows: recently, the series started for at most %s a day.", english.Count(busiest, "row")), nil
}

// A call of Submit is full with so many runs or bytes.
const (
	runsPerSubmit  = 200
	bytesPerSubmit = 1 << 20
)

// start starts the runs of the rows that were read. A row that can have none fails the job, but only after all others.
func (s *seriesReading) start(ctx context.Context) (runResult, error) {
	bad, faults := s.file.BadRows()
	err := s.file.EachRow(func(row rows.Row) error {
		run, err := s.file.RowRun(row, s.args, heddle.JobInfo(ctx).Queue, s.found.GetFreedGroups())
		if err != nil {
			s.faults = append(s.faults, fmt.Sprintf("%s: row %d: %v", s.file.ListName(), row.Number, err))
			return nil
		}
		run.Id = uid.New().String()
		s.unsent = append(s.unsent, run)
		s.submittedBytes += proto.Size(run)
		if len(s.unsent) < runsPerSubmit && s.submittedBytes < bytesPerSubmit {
			return nil
		}
		return s.submit(ctx)
	})
	if err == nil {
		err = s.submit(ctx)
	}
	if err != nil {
		return runResult{}, err
	}
	result := s.result(ctx, fmt.Sprintf("%s: started %s", s.file.Name, english.Count(s.started, "row")))
	bad += len(s.faults)
	if bad == 0 {
		return result, nil
	}
	const faultsNamed = 20
	faults = append(faults, s.faults...)
	faults = faults[:min(len(faults), faultsNamed)]
	if s.args.SkipBadRows {
		for _, fault := range faults {
			result.Notes = append(result.Notes, "warning: left out: "+fault)
		}
		return result, nil
	}
	return runResult{}, heddle.NoRetry(fmt.Errorf("%s has %s; the valid rows have started, and the bad rows will start after you fix them\n%s",
		s.file.ListName(), english.Count(bad, "bad row"), strings.Join(faults, "\n")))
}

// submit submits the unsent runs. One that is refused is no fault if another reading has taken its key meanwhile.
func (s *seriesReading) submit(ctx context.Context) error {
	runs := s.unsent
	s.unsent, s.submittedBytes = nil, 0
	if len(runs) == 0 {
		return nil
	}
	results, err := s.api.Submit(ctx, runs)
	if err != nil {
		return seriesRefusal(err)
	}
	refusals := map[string]*heddlev1.SubmitResult{} // by the hash of the row
	again := &heddlev1.FindRowsRequest{Name: s.file.Name}
	for i, result := range results {
		if result.GetCode() == "" {
			s.started++
			continue
		}
		hash := strings.TrimPrefix(runs[i].GetUnique(), series.Prefix(s.file.Name))
		refusals[hash], again.Rows = result, append(again.Rows, hash)
	}
	heddle.Progress(ctx, int64(s.started), int64(s.newRows), "")
	if len(refusals) == 0 {
		return nil
	}
	found, err := s.api.FindRows(ctx, again)
	for _, hash := range found.GetNewRows() {
		refusal := refusals[hash]
		if code := refusal.GetCode(); code != "invalid_argument" && code != "permission_denied" {
			return fmt.Errorf("start a row: %s", refusal.GetMessage())
		}
		s.faults = append(s.faults, "the engine rejected the run for a row: "+refusal.GetMessage())
	}
	return err
}

// result returns what the job says about the reading, with one more note at its end.
func (s *seriesReading) result(ctx context.Context, last string) runResult {
	var notes []string
	for _, warning := range s.file.Warnings {
		notes = append(notes, "warning: "+warning.String())
	}
	notes = append(append(notes, s.file.SeriesNotes()...), last)
	for _, note := range notes {
		logNote(ctx, note)
	}
	return runResult{workfile.RunResult{Notes: notes, Series: s.file.Name}}
}

// addDueJob adds the job of an entry to the run of a row, from the files as they are now. What may pass by itself, such
// as a file that is missing, is tried again.
func (r fileRunner) addDueJob(ctx context.Context, args workfile.RunArgs) (runResult, error) {
	row, hasRow := rows.RowOf(heddle.JobInfo(ctx).Headers)
	if !hasRow {
		return runResult{}, heddle.NoRetry(errors.New("the \"entry\" argument is only for jobs that a series creates for its rows, but this job has no row; remove the argument"))
	}
	file, err := workfile.ReadForJob(args, r.folders.check, time.Now())
	if err != nil {
		return runResult{}, err
	}
	defer file.Close()
	if err := file.Check(); err != nil {
		return runResult{}, err
	}
	graph, why, err := file.DueJob(ctx, args.Entry, row)
	if errors.As(err, new(workfile.BadRowError)) {
		return runResult{}, heddle.NoRetry(err)
	}
	if err != nil {
		return runResult{}, err
	}
	if graph == nil {
		return runResult{workfile.RunResult{Notes: []string{"left out: " + why}}}, nil
	}
	workerhook.From(ctx).ContinueWith(graph)
	return runResult{workfile.RunResult{ReadForRow: &args}}, nil
}
