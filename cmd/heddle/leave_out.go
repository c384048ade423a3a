package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/leftout"
	"github.com/heddle-io/heddle/internal/placeholder"
)

// leaving is one run of heddle leave-out.
type leaving struct {
	*program
	e             *dial.Engine
	all, dry, yes bool
	file, note    string
	people        []string          // as they were typed
	typed         map[string]string // by their Identity
	haveMatched   map[string]bool   // by what was typed
	respelled     []string          // the numbers among the people, as the run spells them

	result leftOutResult
	// isPreview is set for a search whose findings only become a warning. With forReceipts, it only notes the entries
	// that have receipts.
	isPreview, forReceipts bool
	receipts               []string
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
}

// leftOutRun is what the command has done in one run.
type leftOutRun struct {
	ID   string         `json:"id"`
	Name string         `json:"name"`
	Jobs []*leftOutCase `json:"jobs"`
	// Unread are the entries whose files have yet to be read.
	Unread []string `json:"unread"`
	// Adding are the jobs that have yet to add rows of a large file.
	Adding []string `json:"adding,omitempty"`
}

// leftOutCase is a row or a mail for somebody who is left out.
type leftOutCase struct {
	Who  string `json:"who"`
	Path string `json:"path"`
	// Job is empty for a row that the files had left out.
	Job    string `json:"job,omitempty"`
	Status string `json:"status"`
	Note   string `json:"note,omitempty"`

	node   int32
	isOpen bool // The job had not ended.
}

// The statuses of a case.
const (
	caseLeftOut   = "left out"
	caseBefore    = "left out before"
	caseSent      = "already sent"
	caseBeingSent = "being sent"
	caseRefused   = "not left out"
)

func (p *program) leaveOut() *cobra.Command {
	l := &leaving{program: p, typed: map[string]string{}, haveMatched: map[string]bool{}}
	cmd := &cobra.Command{
		Use:   "leave-out ID ADDRESS...",
		Short: "keep a run from mailing somebody, for good",
		Long: `Takes addresses, or ids of rows, out of all that a run has not sent. That includes lists that the run reads later.
Such rows cost no tolerance, and no retry sends them. It cannot be undone.
ID may be a path such as RUN/remind, or the name of a series. With --all, there is no ID. "-" reads the addresses from standard input.
Other open runs that would still mail them are named. Runs that are submitted later know nothing of it,
so also add the addresses to your except file.`,
		Example: `heddle leave-out 01a28975-77c2 bob@example.com
heddle leave-out 01a28975-77c2 bob@example.com --dry-run
heddle leave-out --all --file unsubscribed.csv`,
		SuggestFor: []string{"unsubscribe", "exclude", "suppress", "drop", "leaveout"},
	}
	flags := cmd.Flags()
	flags.BoolVar(&l.all, "all", false, "every run with a mail that has not been sent, or a file that has not been read")
	flags.StringVar(&l.file, "file", "", "read the addresses from this `file`: one on each line, or a table with a column of them")
	flags.BoolVar(&l.dry, "dry-run", false, "only say what would change")
	flags.BoolVarP(&l.yes, "yes", "y", false, "do not ask before it stops invoices too")
	flags.StringVar(&l.note, "note", "", "`why`, for the record")
	return p.calls(cmd, l.start)
}

func (l *leaving) start(ctx context.Context, e *dial.Engine, args []string) error {
	l.e, l.result = e, leftOutResult{DryRun: l.dry, Runs: []*leftOutRun{}, Unmatched: []string{}, Problems: []string{}}
	id := ""
	if !l.all {
		if len(args) == 0 || len(args) == 1 && l.file == "" {
			return usage("heddle leave-out needs a run and an address, as in: heddle leave-out 01a28975-77c2 bob@example.com; for every run, give --all in place of the id")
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
	if err := l.confirmReceipts(ctx, targets); err != nil {
		return err
	}
	for _, target := range targets {
		err := l.leaveOutOf(ctx, target)
		if l.all && connect.CodeOf(err) == connect.CodeNotFound { // It was deleted meanwhile.
			continue
		}
		if err != nil {
			l.say("not everybody is left out yet; it is safe to repeat the command")
			return err
		}
	}
	if !l.all {
		if err := l.warnOfOtherRuns(ctx, targets); err != nil {
			l.say("warning: cannot tell whether other runs will mail them: " + l.engine.Explain(err).Error())
		}
	}
	return l.report(len(targets))
}

// readPeople takes the addresses and ids from the arguments and from the file.
func (l *leaving) readPeople(args []string) error {
	files := []string{l.file}
	if slices.Contains(args, "-") {
		files, args = append(files, "-"), slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-" })
	}
	for _, file := range slices.Compact(files) {
		if file == "" {
			continue
		}
		text, err := l.text(file)
		if err != nil {
			return err
		}
		people, err := workfile.PeopleIn(text)
		if err != nil {
			return usage("%s: %w; nobody was left out", file, err)
		}
		args = append(args, people...)
	}
	for _, who := range args {
		who = strings.TrimSpace(who)
		identity := workfile.Identity(who)
		switch isAddress := workfile.IsAddress(identity); {
		case who == "":
			return usage("an address is empty")
		case strings.Contains(who, "@") && !isAddress:
			return usage("%q is not one address; give each address by itself, or on a line of its own", who)
		case l.all && !isAddress:
			return usage("%q is not an address; --all takes no ids of rows, since other lists may use them for other people", who)
		}
		if l.typed[identity] == "" {
			l.typed[identity], l.people = who, append(l.people, who)
		}
	}
	if len(l.people) == 0 {
		return usage("there is no address to leave out")
	}
	return nil
}

// findRuns returns what an id names or, with --all, the runs that could still send a mail.
func (l *leaving) findRuns(ctx context.Context, id string) ([]node, error) {
	if !l.all && namesSeries(ctx, l.e, id) {
		return l.runsInSeries(ctx, id)
	}
	if !l.all {
		target, err := find(ctx, l.e, id)
		if isUnknownRun(err) && strings.Contains(id, "@") {
			return nil, usage("%q is not a run; name the run first, or give --all", id)
		}
		return []node{target}, err
	}
	unsent := slices.Concat(notEnded, endedBadly, []heddlev1.State{heddlev1.State_STATE_SKIPPED})
	return l.runsWithMails(ctx, unsent, math.MaxInt)
}

// runsWithMails returns the runs that have a mail or an unread file in one of the states. It stops when it has enough.
func (l *leaving) runsWithMails(ctx context.Context, states []heddlev1.State, enough int) ([]node, error) {
	var runs []node
	seen := map[string]bool{}
	// A job that reads a file adds mails when it ends. In this order, the one or the others are found.
	for _, kind := range []string{placeholder.RunKind, "smtp"} {
		pages := jobPages(ctx, l.e, &heddlev1.JobFilter{Kind: &kind, States: states}, false)
		for token, more := "", true; more && len(runs) < enough; more = token != "" {
			jobs, next, err := pages(500, token)
			if err != nil {
				return nil, err
			}
			for _, job := range jobs {
				if run := job.GetWorkflowId(); !seen[run] && !job.GetLeftOut() && !isOfOthersInSeries(job, l.typed) {
					seen[run], runs = true, append(runs, node{run, -1})
				}
			}
			token = next
		}
	}
	return runs, nil
}

// sendLeaveOut makes one call. It is repeated while the engine restarts.
func (p *program) sendLeaveOut(ctx context.Context, run *account.Run, req *heddlev1.LeaveOutRequest) (*heddlev1.LeaveOutResponse, error) {
	req.WorkflowId = run.ID
	for {
		res, err := run.Workflows.LeaveOut(ctx, connect.NewRequest(req))
		switch {
		case run.Again(err):
		case connect.CodeOf(err) == connect.CodeUnimplemented:
			return nil, errCannotLeaveOut
		case err != nil:
			return nil, err
		default:
			return res.Msg, nil
		}
	}
}

var errCannotLeaveOut = errors.New("the engine is older than this program, and cannot leave anybody out; upgrade it, and until then pause the run")

// rememberedKeys returns those of the keys that a run remembers or, without keys, any one.
func (p *program) rememberedKeys(ctx context.Context, run *account.Run, keys []string) ([]string, error) {
	res, err := p.sendLeaveOut(ctx, run, &heddlev1.LeaveOutRequest{Keys: keys, OnlyAsk: true})
	if errors.Is(err, errCannotLeaveOut) {
		return nil, nil
	}
	return res.GetRemembered(), err
}

// remember has a run leave the people out of the rows that it gets later.
func (l *leaving) remember(ctx context.Context, run *account.Run, path string) error {
	for people := range slices.Chunk(slices.Concat(l.people, l.respelled), leftout.MostKeys) {
		keys := mapped(people, func(who string) string { return workfile.LeaveOutKey(path, who) })
		if _, err := l.sendLeaveOut(ctx, run, &heddlev1.LeaveOutRequest{Keys: keys, Note: l.note}); err != nil {
			return err
		}
	}
	return run.Load(ctx) // It may have read a file meanwhile.
}

// unmatchedNamed is how many of the addresses that have matched nobody are printed.
const unmatchedNamed = 10

func (l *leaving) report(searched int) error {
	for _, who := range l.people {
		if !l.haveMatched[who] {
			l.result.Unmatched = append(l.result.Unmatched, who)
		}
	}
	var err error
	switch {
	case l.quiet:
		err = l.printJobs()
	case l.format == output.JSON:
		err = json.NewEncoder(l.out).Encode(l.result)
	default:
		err = l.printLines(searched)
	}
	if err == nil && len(l.result.Problems) > 0 {
		return errors.New(strings.Join(l.result.Problems, "\n"))
	}
	return err
}

func (l *leaving) printJobs() error {
	var faults []error
	for _, run := range l.result.Runs {
		for _, c := range run.Jobs {
			if c.Status == caseLeftOut {
				faults = append(faults, l.out.Line("%s", c.Job))
			}
		}
	}
	return errors.Join(faults...)
}

func (l *leaving) printLines(searched int) error {
	var lines []string
	yet, proviso := "", ""
	will := "will"
	if l.dry {
		will = "would"
	}
	if slices.ContainsFunc(l.people, func(who string) bool { return !workfile.IsAddress(workfile.Identity(who)) }) {
		proviso = "; but an id only counts in a list that has the same id, spelled alike, so give the address as well"
	}
	for _, run := range l.result.Runs {
		lines = append(lines, fmt.Sprintf("%s%s %s:", l.on(), l.short(run.ID), run.Name))
		for _, c := range run.Jobs {
			status := c.Status
			if l.dry && status == caseLeftOut {
				status = "would be left out"
			}
			lines = append(lines, strings.TrimSuffix(fmt.Sprintf("  %s: %s: %s; %s", c.Who, status, c.Path, c.Note), "; "))
		}
		for _, entry := range run.Unread {
			lines = append(lines, fmt.Sprintf("  %s has yet to read its file, and %s leave them out too%s", entry, will, proviso))
		}
		for _, job := range run.Adding {
			lines = append(lines, fmt.Sprintf("  %s has not added all its rows yet, and %s leave them out too%s", job, will, proviso))
		}
		if len(run.Unread)+len(run.Adding) > 0 {
			yet = " yet"
		}
	}
	if unmatched := l.result.Unmatched; len(unmatched) > 0 {
		named := strings.Join(unmatched[:min(len(unmatched), unmatchedNamed)], ", ")
		if more := len(unmatched) - unmatchedNamed; more > 0 {
			named += " and " + number(more) + " more"
		}
		lines = append(lines, fmt.Sprintf("matched nobody%s: %s", yet, named))
	}
	if l.all {
		lines = append(lines, fmt.Sprintf("searched %s that could still send, and none that has sent everything; also put the addresses in except, or --add-rows and later runs may mail them", workfile.Count(searched, "run")))
	}
	if l.dry {
		lines = append(lines, "nothing was changed")
	}
	var faults []error
	for _, line := range lines {
		faults = append(faults, l.out.Line("%s", output.Plain(line)))
	}
	return errors.Join(faults...)
}

// leaveOutAdvice is for a cancel that seems to be meant for one person.
func (p *program) leaveOutAdvice(words []string, pl *plan) []string {
	const better = "a cancelled row counts against the tolerance, and a retry sends it; to take somebody out for good"
	for _, word := range words {
		name, address, _ := strings.Cut(word, ":")
		if search.IsNamed(word) && slices.Contains([]string{"tag", "name", "args"}, name) && workfile.IsAddress(address) {
			return []string{better + ", however the list spells the address: " + p.command("leave-out", "--all", address)}
		}
	}
	for _, s := range pl.named {
		job, _ := s.standing.(*heddlev1.Job)
		if row, isRow := workfile.RowOf(job.GetOptions().GetHeaders()); isRow {
			return []string{better + ": " + p.command("leave-out", p.short(s.node.workflow), cmp.Or(row.ID, "ADDRESS"))}
		}
	}
	return nil
}
