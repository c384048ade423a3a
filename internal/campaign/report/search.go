package report

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Search has the rows and emails of one run that are for some people. It names each person as they were typed.
type Search struct {
	Emails []*Email
	// Unread are the entries that have yet to read their files, and Adding the jobs that have yet to add rows of a large file.
	Unread, Adding []string

	// The next three say why the people may get an email in spite of an exclusion.
	Ambiguous []AmbiguousID
	Fixed     []FixedRecipient
	// Unknown has the paths of the lists and single emails whose recipients only the running job can tell.
	Unknown []string

	// Matched has the people who have a row or an email, or who are a fixed recipient.
	Matched map[string]bool

	run *Run
	// namedNode is the job or batch that is searched, and namedPath its path. Both are zero for the whole run.
	namedNode int32
	namedPath string

	typedByIdentity map[string]string
	// keyed are the people, and their numeric IDs as the run spells them.
	keyed []string
	// otherAddresses has the addresses of rows that have matched only by their ID, each with that ID.
	otherAddresses map[string]string
}

// Email is a row or a single email of one of the people. Its JSON is part of the output of heddle leave-out.
type Email struct {
	Who  string `json:"who"`
	Path string `json:"path"`
	// Job is empty for a row that was excluded when its list was read.
	Job    string `json:"job,omitempty"`
	Status string `json:"status"`
	Note   string `json:"note,omitempty"`

	// Line is the row or job as it was before the exclusion.
	Line Line `json:"-"`
	// Entry is the name of its list, of its entry in a series, or else its path.
	Entry string `json:"-"`
	// IsShared is set if the email has several recipients.
	IsShared bool `json:"-"`
}

// These are the values of Email.Status. After Find, EmailStopped means that Exclude would stop the email.
const (
	EmailStopped       = "left out"
	EmailStoppedBefore = "left out before"
	EmailSent          = "already sent"
	EmailBeingSent     = "being sent"
	// EmailOfFlow is for a job that the engine cannot exclude, because a flow has started it.
	EmailOfFlow = "not left out"
)

// AmbiguousID is a number that the run has in several spellings, such as 07 and 007.
type AmbiguousID struct {
	Who string
	IDs []string
}

// FixedRecipient is somebody who gets the email of every row of a list.
type FixedRecipient struct{ Who, List string }

// Find searches a loaded run for addresses and row IDs. node is the job or batch to search, or 0 for the whole run.
func (r *Run) Find(ctx context.Context, people []string, node int32) (*Search, error) {
	s, err := r.newSearch(ctx, people, node)
	if err != nil {
		return nil, err
	}
	return s, s.scan(ctx)
}

func (r *Run) newSearch(ctx context.Context, people []string, node int32) (*Search, error) {
	s := &Search{
		Emails: []*Email{}, Unread: []string{}, Matched: map[string]bool{},
		run: r, namedNode: node, typedByIdentity: map[string]string{}, keyed: slices.Clone(people), otherAddresses: map[string]string{},
	}
	for _, who := range people {
		s.typedByIdentity[rows.Identity(who)] = who
	}
	if batch := r.batches[node]; batch != nil {
		s.namedPath = batch.GetPath()
	} else if node != 0 {
		job, err := r.Job(ctx, node)
		if err != nil {
			return nil, err
		}
		s.namedPath = r.PathOf(job)
	}
	return s, s.respellNumbers(ctx, people)
}

// respellNumbers lets 42 stand for the ID 0042, as in except, unless the run has that number in several spellings.
func (s *Search) respellNumbers(ctx context.Context, people []string) error {
	spellings := map[string][]string{} // by the plain number
	for _, who := range people {
		spellings[rows.PlainNumber(who)] = nil
	}
	delete(spellings, "")
	if len(spellings) == 0 {
		return nil
	}
	err := s.run.scanFor(ctx, people, false, func(line Line) error {
		plain := rows.PlainNumber(line.Row.ID)
		id := rows.Identity(line.Row.ID)
		known, isAsked := spellings[plain]
		if isAsked && !slices.Contains(known, id) {
			spellings[plain] = append(known, id)
		}
		return nil
	})
	for _, who := range people {
		switch ids := spellings[rows.PlainNumber(who)]; {
		case len(ids) == 0, slices.Contains(ids, rows.Identity(who)):
		case len(ids) > 1:
			s.Ambiguous = append(s.Ambiguous, AmbiguousID{who, ids})
		case s.typedByIdentity[ids[0]] == "":
			s.typedByIdentity[ids[0]] = who
			s.keyed = append(s.keyed, ids[0])
		}
	}
	return err
}

func (s *Search) scan(ctx context.Context) error {
	for _, reader := range s.run.Readers {
		if !reader.HasRead() && s.covers(reader.Job) {
			s.Unread = append(s.Unread, reader.Batch.GetPath())
		}
	}
	return s.run.scanFor(ctx, s.keyed, false, func(line Line) error { return s.examineLine(ctx, line) })
}

// covers reports whether a job lies in the part of the run that is searched.
func (s *Search) covers(job *heddlev1.Job) bool {
	if s.namedNode == 0 || s.namedNode == job.GetNode() {
		return true
	}
	for batch := s.run.batches[job.GetBatch()]; batch != nil && batch.GetNode() != 0; batch = s.run.batches[batch.GetParent()] {
		if batch.GetNode() == s.namedNode {
			return true
		}
	}
	return false
}

// mayAddTo reports whether the rows that a job adds may lie in the part that is searched. They lie in the job's batch.
func (s *Search) mayAddTo(adder *heddlev1.Job) bool {
	return s.covers(adder) || strings.HasPrefix(s.namedPath, s.run.batches[adder.GetBatch()].GetPath()+"/")
}

// examineLine notes a row or email if it is for one of the people, or if it may reach them in another way.
func (s *Search) examineLine(ctx context.Context, line Line) error {
	if s.run.addsRowsOfLargeFile(line) && s.mayAddTo(line.Job) {
		s.Adding = append(s.Adding, s.run.PathOf(line.Job))
	}
	isNamedList := line.List != nil && line.List.Name() == s.namedPath // Added rows lie beside the batch of their entry.
	isCovered := isNamedList || s.covers(line.Job)
	isRow := line.List != nil || line.IsRowOfSeries()
	if !isCovered || (!isRow && line.Job.GetKind() != "smtp") {
		return nil
	}
	audience, err := s.run.audienceOf(ctx, line)
	if err != nil {
		return err
	}
	var byID, byAddress string
	if isRow && line.Row.ID != "" {
		byID = s.typedByIdentity[rows.Identity(line.Row.ID)]
	}
	for _, address := range audience.Own {
		if who := s.typedByIdentity[address]; who != "" {
			byAddress = cmp.Or(byAddress, who)
			s.Matched[who] = true
		}
	}
	who := cmp.Or(byID, byAddress)
	if who == "" {
		if line.MaySend() {
			s.noteProblems(line, audience)
		}
		return nil
	}
	s.Matched[who] = true
	if byAddress == "" {
		for _, address := range audience.Own {
			s.otherAddresses[address] = who
		}
	}
	s.addEmail(&Email{Who: who, Line: line, Entry: s.run.entryOf(line), IsShared: len(audience.Own) > 1})
	return nil
}

// noteProblems notes why the people may get an email although it is not one of theirs.
func (s *Search) noteProblems(line Line, audience rows.Audience) {
	for _, address := range audience.Fixed {
		who := s.typedByIdentity[address]
		if who == "" {
			continue
		}
		s.Matched[who] = true
		if fixed := (FixedRecipient{who, line.List.Name()}); !slices.Contains(s.Fixed, fixed) {
			s.Fixed = append(s.Fixed, fixed)
		}
	}
	if !audience.Unknown {
		return
	}
	// The rows of a list follow each other.
	if entry := s.run.entryOf(line); len(s.Unknown) == 0 || s.Unknown[len(s.Unknown)-1] != entry {
		s.Unknown = append(s.Unknown, entry)
	}
}

// addEmail completes an email from its line, and records it.
func (s *Search) addEmail(e *Email) {
	s.Emails = append(s.Emails, e)
	line, job := e.Line, e.Line.Job
	if job == nil {
		e.Path, e.Status, e.Note = e.Entry, EmailStoppedBefore, line.Error
		return
	}
	e.Path, e.Job, e.Status = s.run.PathOf(job), job.GetId(), EmailStopped
	var notes []string
	switch {
	case line.Status == Succeeded, line.Status == Dismissed: // The engine counts both as succeeded.
		e.Status = EmailSent
	case job.GetState() == heddlev1.State_STATE_RUNNING:
		e.Status = EmailBeingSent
	case job.GetLeftOut():
		e.Status = EmailStoppedBefore
	case line.Status == Failed || line.Status == Cancelled:
		notes = append(notes, s.stageNote(line))
	}
	if line.Doubt != "" {
		notes = append(notes, "it "+line.Doubt)
	}
	if e.IsShared && e.Status == EmailStopped {
		notes = append(notes, "the email's other recipients do not get it either")
	}
	e.Note = strings.Join(notes, "; ")
}

// stageNote says what the exclusion of a row that has failed or was cancelled means for its stage.
func (s *Search) stageNote(line Line) string {
	was := "it had failed"
	if line.Status == Cancelled {
		was = "it was cancelled"
	}
	switch stage := s.run.batches[line.Job.GetBatch()]; {
	case stage.GetHold() && stage.GetState() == heddlev1.State_STATE_FAILED:
		return was + ", but no longer blocks the jobs after its batch"
	case stage.GetState() == heddlev1.State_STATE_FAILED, stage.GetState() == heddlev1.State_STATE_CANCELLED:
		return was + ", and the jobs skipped because of it stay skipped until you retry the run"
	}
	return was
}

// OtherAddress is the address of a row whose ID was searched for.
type OtherAddress struct {
	ID, Address string
	// Senders are the entries that may still email the address.
	Senders []string
}

// OtherAddresses returns the addresses that an exclusion by row ID does not protect, because the run has them under
// another ID, or has yet to read more rows. It searches the run again if a row has matched only by its ID.
func (s *Search) OtherAddresses(ctx context.Context) (others []OtherAddress, err error) {
	if len(s.otherAddresses) == 0 || s.namedNode != 0 {
		return nil, nil
	}
	addresses := slices.Sorted(maps.Keys(s.otherAddresses))
	byAddress, err := s.run.Find(ctx, addresses, 0)
	if err != nil {
		return nil, err
	}
	isFound := map[string]bool{}
	for _, e := range s.Emails {
		isFound[e.Job] = true
	}
	senders := map[string][]string{}
	for _, e := range byAddress.Emails {
		if e.Line.MaySend() && !isFound[e.Job] && !slices.Contains(senders[e.Who], e.Entry) {
			senders[e.Who] = append(senders[e.Who], e.Entry)
		}
	}
	for _, address := range addresses {
		all := senders[address]
		if !s.run.IsOfSeries() { // The later emails of a series' row have the same ID.
			all = slices.Concat(all, s.Unread, s.Adding)
		}
		if len(all) > 0 {
			others = append(others, OtherAddress{s.otherAddresses[address], address, all})
		}
	}
	return others, nil
}
