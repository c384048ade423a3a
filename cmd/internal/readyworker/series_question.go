package readyworker

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/textcut"
	heddle "github.com/heddle-io/heddle/sdk"
)

// An answer counts for the rows that the question was about, however late it comes. So the jobs that follow the question
// have the hashes of those rows. Whoever joins meanwhile is left to the next reading, and never taken for old.

// askedRows is the part of a question's rows that one job deals with.
type askedRows struct {
	Series string `json:"series"`
	// Question is the path of the question, and Round its number in this reading.
	Question string `json:"question"`
	Round    int    `json:"round"`
	// Hashes has those of the rows, one after the other.
	Hashes []byte `json:"hashes"`
	// More is set in the last job of a question that had no room for all rows. That job asks about the rest.
	More bool `json:"more,omitempty"`
	// Facts are hashes that the series remembers after any answer. The last job has them.
	Facts []string `json:"facts,omitempty"`
}

// The field of the question, and its choices.
const (
	answerField = "rows"
	answerNew   = "new"
	answerOld   = "old"
)

// jobsPerQuestion keeps the jobs that follow a question within the size of a request.
const jobsPerQuestion = 6

// ask continues the job with a question about the rows that were read, and with the jobs that act on the answer.
func (s *seriesReading) ask(ctx context.Context, reason string, round int) (runResult, error) {
	const argBytesPerRow = 2 * series.RowBytes // in base64, and with room for the rest
	rowsPerJob := min(series.MaxRows, s.maxBody/argBytesPerRow/2)
	count := min(s.newRows, jobsPerQuestion*rowsPerJob)
	var hashes []byte
	err := s.file.EachRow(func(row rows.Row) (err error) {
		hashes, err = hex.AppendDecode(hashes, []byte(workfile.RowHash(s.file.Name, row.ID)))
		return err
	})
	if err != nil {
		return runResult{}, err
	}
	hashes = hashes[:count*series.RowBytes]
	facts, _, err := s.idFacts(ctx)
	if err != nil {
		return runResult{}, seriesRefusal(err)
	}

	suffix := ""
	if round > 1 {
		suffix = fmt.Sprint("-", round)
	}
	question := &heddlev1.Question{
		Title: textcut.ExactPrefix(fmt.Sprintf("Start %s for %s of %s?", s.file.Name, english.Count(count, "row"), s.file.ListName()), bounds.Text),
		Text: reason + " When you approve, choose \"new\" to start the series for these rows now, or \"old\" to skip them permanently. " +
			"Rows added from now on count as new. If you reject, nothing starts, and the next scan of the list asks again.",
		Fields: []*heddlev1.Field{{Name: answerField, Label: "These rows are", Choices: []string{answerNew, answerOld}, Required: true}},
	}
	graph := &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{{Name: "ok" + suffix, Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: question}}}}}
	for len(hashes) > 0 {
		// The smallest part comes first. If the jobs stop half-way, what is left is then too much to start without a question.
		size := (len(hashes)-1)%(rowsPerJob*series.RowBytes) + 1
		asked := &askedRows{Series: s.file.Name, Question: path.Join(s.args.Under, "ok"+suffix), Round: round, Hashes: hashes[:size]}
		hashes = hashes[size:]
		asked.More = len(hashes) == 0 && count < s.newRows
		if len(hashes) == 0 {
			asked.Facts = facts
		}
		job := &heddlev1.JobSpec{
			Kind: placeholder.RunKind, Queue: heddle.JobInfo(ctx).Queue, Args: placeholder.JSON(runArgs{RunArgs: s.args, Asked: asked}),
			Options: &heddlev1.JobOptions{Headers: map[string]string{series.Header: s.file.Name}},
		}
		number := int32(len(graph.Nodes))
		graph.Nodes = append(graph.Nodes, &heddlev1.NodeSpec{Name: fmt.Sprintf("start%s.%d", suffix, number), Node: &heddlev1.NodeSpec_Job{Job: job}})
		graph.Edges = append(graph.Edges, &heddlev1.Edge{Parent: -number, Child: -number - 1, On: uint32(heddle.Succeeded)})
	}
	workerhook.From(ctx).ContinueWith(graph)
	return s.result(ctx, fmt.Sprintf("%s: requested approval for %s", s.file.Name, english.Count(count, "row"))), nil
}

// actOnAnswer starts the rows that a question was about, or lets the series remember them as old.
func (r fileRunner) actOnAnswer(ctx context.Context, args workfile.RunArgs, asked askedRows) (runResult, error) {
	areOld, err := r.saysOld(ctx, asked.Question)
	if err != nil {
		return runResult{}, err
	}
	var hashes []string
	among := map[string]bool{}
	for hash := range slices.Chunk(asked.Hashes, series.RowBytes) {
		hashes = append(hashes, hex.EncodeToString(hash))
		among[hex.EncodeToString(hash)] = true
	}
	s := &seriesReading{fileRunner: r, args: args, api: workerhook.From(ctx).Series()}
	s.args.SkipBadRows = true // The question was not about those. The next reading reports them.
	var result runResult
	if areOld { // That needs no list, so one that is half written now cannot leave old rows to start later.
		if err := remember(ctx, asked.Series, slices.Concat(hashes, asked.Facts)...); err != nil {
			return runResult{}, seriesRefusal(err)
		}
		result.Series = asked.Series
		result.Notes = []string{fmt.Sprintf("%s: recorded %s as old", asked.Series, english.Count(len(hashes), "row"))}
	}
	if areOld && !asked.More {
		return result, nil
	}
	s.file, err = workfile.ReadForJob(args, r.folders.check, time.Now())
	if err != nil {
		return runResult{}, heddle.NoRetry(err)
	}
	defer s.file.Close()
	s.file.Aliases = r.aliases
	if s.file.Series == nil || s.file.Name != asked.Series {
		return runResult{}, heddle.NoRetry(fmt.Errorf("%s no longer defines the series %s, so the answer is ignored; "+
			"the next scan of the list will ask for approval again", args.File, asked.Series))
	}
	if !areOld {
		result, err = s.startAmong(ctx, among, asked.Facts)
	}
	if err != nil || !asked.More {
		return result, err
	}
	if err := s.read(ctx, nil); err != nil || s.newRows == 0 {
		return result, err
	}
	next, err := s.ask(ctx, "These rows did not fit into the previous approval request.", asked.Round+1)
	result.Notes = append(result.Notes, next.Notes...)
	return result, err
}

// startAmong starts those of some rows that the list still has, and does not leave out. It lets the series remember facts.
// It then fails if the list has lost some of the rows.
func (s *seriesReading) startAmong(ctx context.Context, among map[string]bool, facts []string) (runResult, error) {
	if err := s.read(ctx, among); err != nil {
		return runResult{}, err
	}
	if err := remember(ctx, s.file.Name, facts...); err != nil {
		return runResult{}, seriesRefusal(err)
	}
	result, err := s.start(ctx)
	result.Notes = result.Notes[min(len(result.Notes), len(s.file.Warnings)+len(s.file.SeriesNotes())):] // the reader has said these
	// Nobody may be watching, and only a failure sends an alarm.
	if err == nil && s.goneRows > 0 {
		return runResult{}, heddle.NoRetry(fmt.Errorf("%s no longer has %s that the approval covered (%s started); "+
			"restore the missing rows and retry this job, or run \"heddle dismiss\" on the job if those rows should not start",
			s.file.ListName(), english.Count(s.goneRows, "row"), english.Count(s.started, "row")))
	}
	return result, err
}

// saysOld reads the answer to the question at a path.
func (r fileRunner) saysOld(ctx context.Context, question string) (bool, error) {
	raw, err := anyKind.ResultOf(ctx, r.client.Run(heddle.JobInfo(ctx).WorkflowID), question)
	if err != nil {
		return false, unreadable(err)
	}
	var answer struct{ Values map[string]string }
	_ = json.Unmarshal(raw, &answer) // a question that was dismissed has no answer
	if choice := answer.Values[answerField]; choice == answerNew || choice == answerOld {
		return choice == answerOld, nil
	}
	return false, heddle.NoRetry(fmt.Errorf("%s does not say whether the rows are new (to be started) or old (to be skipped), so nothing starts; the next scan of the list will ask for approval again", question))
}
