package main

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

// leaveOutCall is one run of heddle leave-out.
type leaveOutCall struct {
	*program
	e                *dial.Engine
	all, dryRun, yes bool
	file, note       string
	people           []string          // as they were typed
	typedByIdentity  map[string]string // maps the Identity of each person to what was typed
	isMatched        map[string]bool   // by what was typed

	result leftOutResult
}

// leftOutResult is what the command has done. With -o json, it is the output.
type leftOutResult struct {
	DryRun bool          `json:"dryRun"`
	Runs   []*leftOutRun `json:"runs"`
	// Unmatched are those for whom no run has a row or a mail so far.
	Unmatched []string `json:"unmatched"`
	// Problems say who may still get a mail.
	Problems []string `json:"problems"`
	// OtherRuns are the ids of open runs that were not named, and may still mail the people.
	OtherRuns []string `json:"otherRuns,omitempty"`
	// FinishedRuns are the ids of campaigns without unsent emails, whose later rows exclude the people.
	FinishedRuns []string `json:"finishedRuns,omitempty"`
}

// leftOutRun is what the command has done in one run.
type leftOutRun struct {
	ID   string          `json:"id"`
	Name string          `json:"name"`
	Jobs []*report.Email `json:"jobs"`
	// Unread are the entries whose files have yet to be read.
	Unread []string `json:"unread"`
	// Adding are the jobs that have yet to add rows of a large file.
	Adding []string `json:"adding,omitempty"`
}

func (p *program) leaveOutCommand() *cobra.Command {
	l := &leaveOutCall{program: p, typedByIdentity: map[string]string{}, isMatched: map[string]bool{}}
	cmd := &cobra.Command{
		Use:   "leave-out ID ADDRESS...",
		Short: "permanently exclude recipients from a run",
		Long: `Excludes recipients from every email that a run has not yet sent, including emails for lists that
the run reads later. Identify the recipients by address or row ID, or pass "-" to read addresses
from standard input.

Exclusion cannot be undone. Excluded rows do not count against the batch's failure tolerance, and a
retry does not send them.

ID can also be a path such as RUN/remind, or the name of a series. With --all, omit ID.

The command lists other open runs that would still email these recipients. It does not affect runs
that are submitted later, so also add the addresses to your suppression list ("except").`,
		Example: `heddle leave-out 01a28975-77c2 bob@example.com
heddle leave-out 01a28975-77c2 bob@example.com --dry-run
heddle leave-out --all --file unsubscribed.csv`,
		SuggestFor: []string{"unsubscribe", "exclude", "suppress", "drop", "leaveout"},
	}
	flags := cmd.Flags()
	flags.BoolVar(&l.all, "all", false, "apply to every run that may still send emails, including those of rows that are added later")
	flags.StringVar(&l.file, "file", "", "read the addresses or row IDs from this `file`, which has the format of a suppression list")
	flags.BoolVar(&l.dryRun, "dry-run", false, "show what would change without changing it")
	flags.BoolVarP(&l.yes, "yes", "y", false, "do not ask for confirmation before stopping the emails of several entries or runs")
	flags.StringVar(&l.note, "note", "", "`reason` to record with the change")
	return p.withEngine(cmd, l.execute)
}

func (l *leaveOutCall) execute(ctx context.Context, e *dial.Engine, args []string) error {
	l.e, l.result = e, leftOutResult{DryRun: l.dryRun, Runs: []*leftOutRun{}, Unmatched: []string{}, Problems: []string{}}
	id := ""
	if !l.all {
		if len(args) == 0 || len(args) == 1 && l.file == "" {
			return usageErrorf("heddle leave-out needs a run and an address, as in: heddle leave-out 01a28975-77c2 bob@example.com; for every run, use --all instead of the ID")
		}
		id, args = args[0], args[1:]
	}
	if err := l.readPeople(args); err != nil {
		return err
	}
	targets, err := l.findRuns(ctx, id)
	if err != nil {
		return err
	}
	idle, err := l.findIdleCampaigns(ctx, targets)
	if err != nil {
		return err
	}
	if err := l.confirmEntries(ctx, targets, idle); err != nil {
		return err
	}
	if err := l.leaveOutOfAll(ctx, targets); err != nil {
		return err
	}
	if err := l.leaveOutOfAddedRows(ctx, idle); err != nil {
		return err
	}
	if !l.all {
		if err := l.warnOfOtherRuns(ctx, targets); err != nil {
			l.say("warning: cannot tell whether other runs will email these recipients: " + l.engine.Explain(err).Error())
		}
	}
	return l.report(len(targets))
}

func (l *leaveOutCall) leaveOutOfAll(ctx context.Context, targets []node) error {
	for _, target := range targets {
		err := l.leaveOutOf(ctx, target)
		if l.all && connect.CodeOf(err) == connect.CodeNotFound { // It was deleted meanwhile.
			continue
		}
		if err != nil {
			l.say("some recipients are not excluded yet; it is safe to repeat the command")
			return err
		}
	}
	return nil
}

// readPeople takes the addresses and ids from the arguments and from the file.
func (l *leaveOutCall) readPeople(args []string) error {
	files := []string{l.file}
	if slices.Contains(args, "-") {
		files = append(files, "-")
		args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-" })
	}
	for _, file := range slices.Compact(files) {
		if file == "" {
			continue
		}
		raw, err := l.readFileOrStdin(file)
		if err != nil {
			return usageError{err}
		}
		people, warning, err := workfile.PeopleIn(raw)
		if err != nil {
			return usageErrorf("%s: %w; nobody was excluded", file, err)
		}
		if warning != "" {
			l.say("warning: " + file + ": " + warning)
		}
		args = append(args, people...)
	}
	for _, who := range args {
		who = strings.TrimSpace(who)
		identity := rows.Identity(who)
		switch {
		case who == "":
			return usageErrorf("an address is empty")
		case rows.IsMalformedAddress(who):
			return usageErrorf("%q is not a single address; pass each address as a separate argument or on its own line, without punctuation around it", who)
		case l.all && !rows.IsAddress(identity):
			return usageErrorf("%q is not an address; --all does not accept row IDs, because other lists may use the same IDs for other people", who)
		}
		if l.typedByIdentity[identity] == "" {
			l.typedByIdentity[identity] = who
			l.people = append(l.people, who)
		}
	}
	if len(l.people) == 0 {
		return usageErrorf("there is no address to exclude")
	}
	return nil
}

// findRuns returns what an id names or, with --all, the runs that could still send a mail.
func (l *leaveOutCall) findRuns(ctx context.Context, id string) ([]node, error) {
	if !l.all && isNameOfSeries(ctx, l.e, id) {
		return l.runsInSeries(ctx, id)
	}
	if !l.all {
		target, err := findNode(ctx, l.e, id)
		if isUnknownRun(err) && strings.Contains(id, "@") {
			return nil, usageErrorf("%q is not a run; name the run first, or use --all", id)
		}
		return []node{target}, err
	}
	return l.runsWithMails(ctx, unsentStates, math.MaxInt, l.mayConcernPeople)
}

// findIdleCampaigns returns, with --all, the other runs to which --add-rows can give more emails. It maps their IDs to their names.
func (l *leaveOutCall) findIdleCampaigns(ctx context.Context, targets []node) (map[string]string, error) {
	if !l.all {
		return nil, nil
	}
	idle, seen := map[string]string{}, map[string]bool{}
	for _, target := range targets {
		seen[target.workflow] = true
	}
	templates := &heddlev1.JobFilter{Kind: new(builtin.RecordKind), Name: new(builtin.TemplateName)}
	err := l.eachJobOf(ctx, l.e, templates, "campaigns", func(job *heddlev1.Job) error {
		id, key := job.GetWorkflowId(), job.GetWorkflowUnique()
		if seen[id] || key == "" || series.IsKey(key) {
			return nil
		}
		seen[id] = true
		isCampaign, err := l.emailsItsRows(ctx, id)
		if err != nil {
			l.noteUnprotected(id, err)
		} else if isCampaign {
			idle[id] = job.GetWorkflow()
		}
		return nil
	})
	return idle, err
}

// emailsItsRows reports whether a run has a list of emails. If its lists are encrypted or hidden, any email counts.
func (l *leaveOutCall) emailsItsRows(ctx context.Context, id string) (bool, error) {
	if run, err := l.loadRun(ctx, l.e, id); err == nil {
		return slices.ContainsFunc(run.Lists, func(list *report.List) bool { return list.List.Kind == "smtp" }), nil
	}
	emails, err := firstJobs(ctx, l.e, &heddlev1.JobFilter{WorkflowId: &id, Kind: new("smtp")}, 1)
	return len(emails) > 0, err
}

// leaveOutOfAddedRows excludes the people from the rows that idle campaigns get later. It searches only those that have got rows meanwhile.
func (l *leaveOutCall) leaveOutOfAddedRows(ctx context.Context, idle map[string]string) error {
	if len(idle) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(idle)) {
		if !l.dryRun {
			if err := l.openRun(ctx, l.e, id).ExcludeFromLaterRows(ctx, l.people, "", l.note); err != nil {
				l.noteUnprotected(id, err)
				continue
			}
		}
		l.result.FinishedRuns = append(l.result.FinishedRuns, id)
	}
	active, err := l.findRuns(ctx, "")
	if err != nil {
		l.addProblem("cannot tell whether rows were added meanwhile; repeat the command: %v", l.engine.Explain(err))
	}
	isOther := func(run node) bool {
		_, wasIdle := idle[run.workflow]
		return !wasIdle
	}
	return l.leaveOutOfAll(ctx, slices.DeleteFunc(active, isOther))
}

func (l *leaveOutCall) noteUnprotected(run string, err error) {
	if connect.CodeOf(err) != connect.CodeNotFound { // Retention may have removed it meanwhile.
		l.addProblem("--add-rows could still add these recipients to %s: %v", l.shortID(run), l.engine.Explain(err))
	}
}

var unsentStates = slices.Concat(openStates, failedOrCancelled, []heddlev1.State{heddlev1.State_STATE_SKIPPED})

func (l *leaveOutCall) mayConcernPeople(job *heddlev1.Job) bool {
	return !isOfOthersInSeries(job, l.typedByIdentity)
}

// runsWithMails returns the runs that have a wanted mail or unread file in one of the states. It stops reading pages at maxRuns.
func (l *leaveOutCall) runsWithMails(ctx context.Context, states []heddlev1.State, maxRuns int, isWanted func(*heddlev1.Job) bool) ([]node, error) {
	var runs []node
	seen := map[string]bool{}
	// A job that reads a file adds mails when it ends. Readers are listed first, so the search finds the reader or its mails.
	for _, kind := range []string{placeholder.RunKind, "smtp"} {
		req := &heddlev1.JobServiceListRequest{Filter: &heddlev1.JobFilter{Kind: &kind, States: states}}
		for more := true; more && len(runs) < maxRuns; more = req.GetPageToken() != "" {
			jobs, err := nextJobsOfSearch(ctx, l.e, req)
			if err != nil {
				return nil, err
			}
			for _, job := range jobs {
				run := job.GetWorkflowId()
				if !seen[run] && !job.GetLeftOut() && isWanted(job) {
					seen[run] = true
					runs = append(runs, node{run, wholeRun})
				}
				if seen[run] { // With open states, the list is ordered by run, so the next page can skip the rest of this one.
					req.BeforeWorkflowId = run
				}
			}
		}
	}
	return runs, nil
}

// leaveOutAdvice suggests heddle leave-out if a cancel seems to be meant for one person.
func (p *program) leaveOutAdvice(words []string, pl *changePlan) []string {
	const better = "a cancelled row counts as a failure in its batch, and a later retry would still send its email; to exclude a recipient permanently"
	for _, word := range words {
		name, address, _ := strings.Cut(word, ":")
		if search.IsNamed(word) && slices.Contains([]string{"tag", "name", "args"}, name) && rows.IsAddress(address) {
			return []string{better + ", regardless of how the list spells the address: " + p.commandLine("leave-out", "--all", address)}
		}
	}
	for _, s := range pl.named {
		job, _ := s.jobOrRun.(*heddlev1.Job)
		if row, isRow := rows.RowOf(job.GetOptions().GetHeaders()); isRow {
			return []string{better + ": " + p.commandLine("leave-out", p.shortID(s.node.workflow), cmp.Or(row.ID, "ADDRESS"))}
		}
	}
	return nil
}
