package main

import (
	"bufio"
	"context"
	"errors"
	"strconv"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

var keyColumns = []string{"idempotency_key", "job", "kind", "step", "unique", "state", "cut_off", "guessed", "created", "ended", "schedule"}

// keysPage is how many jobs are asked for at once.
const keysPage = 500

func keyCells(w *heddlev1.KeyedWork) []string {
	state := ""
	if w.GetSchedule() == "" { // the job of a schedule's time does not exist yet
		state = stateOf(w.GetState())
	}
	return []string{
		w.GetIdempotencyKey(), w.GetJobId(), w.GetKind(), w.GetStep(), w.GetUnique(), state,
		strconv.FormatBool(w.GetCutOff()), strconv.FormatBool(w.GetGuessed()), utc(w.GetCreatedAt()), utc(w.GetFinishedAt()), w.GetSchedule(),
	}
}

// exportKeys prints the idempotency keys of the jobs that match search words, and of their steps.
func (p *program) exportKeys(ctx context.Context, words []string, bom bool) error {
	e, err := p.open()
	if err != nil {
		return err
	}
	filter, err := p.filter(ctx, e, words, nil)
	if err != nil {
		return err
	}
	req := &heddlev1.JobServiceKeysRequest{Filter: filter, PageSize: keysPage}
	page, err := e.Jobs.Keys(ctx, connect.NewRequest(req))
	if err != nil { // before the head of the table, which alone would say that nothing matches
		return err
	}
	out := bufio.NewWriterSize(p.out, 64<<10)
	if bom {
		_, _ = out.WriteString("\uFEFF") // Flush returns the error
	}
	table := output.NewCSVWriter(out)
	write := func(cells []string) error { return writeJSONLine(out, keyColumns, cells) }
	if p.format != output.JSON {
		write = table.Write
		err = write(keyColumns)
	}
	rows := 0
	for err == nil {
		for _, work := range page.Msg.GetWork() {
			err = errors.Join(err, write(keyCells(work)))
			rows++
		}
		req.PageToken = page.Msg.GetNextPageToken()
		if err != nil || req.PageToken == "" {
			break
		}
		page, err = e.Jobs.Keys(ctx, connect.NewRequest(req))
	}
	if err == nil && rows == 0 {
		p.say("no job or step matches")
		p.takenForKind(words)
	}
	return errors.Join(err, table.Flush(), out.Flush())
}
