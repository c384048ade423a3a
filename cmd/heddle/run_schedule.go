package main

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// schedulesIn reads the JSON of schedules, or workflow files.
func (p *program) schedulesIn(ctx context.Context, e *dial.Engine, words []string, dry bool) (*heddlev1.ScheduleServiceApplyRequest, error) {
	req := &heddlev1.ScheduleServiceApplyRequest{}
	text, err := p.text(words[0])
	switch {
	case err != nil:
	case !hasField(text, "jobs") && (hasField(text, "schedules") || json.Valid([]byte(text)) || strings.HasSuffix(words[0], ".json")):
		if len(words) > 1 {
			return nil, usage("unexpected argument %q; only workflow files can be followed by inputs and more files", words[1])
		}
		err = parseMessage(words[0], []byte(text), "schedules", req)
	default:
		req.Schedules, err = p.scheduleFiles(ctx, e, text, words, dry)
	}
	return req, err
}

// scheduleFiles returns the schedules of workflow files, and creates their limits unless it is a dry run.
// The words are the files, each followed by its inputs. The first file has been read.
func (p *program) scheduleFiles(ctx context.Context, e *dial.Engine, first string, words []string, dry bool) ([]*heddlev1.Schedule, error) {
	var all []*heddlev1.Schedule
	var limits [][]*heddlev1.Limit
	for text := first; len(words) > 0; text = "" {
		path, n := words[0], 1
		for n < len(words) && strings.Contains(words[n], "=") {
			n++
		}
		f, err := p.scheduleFile(ctx, path, text, words[1:n])
		if err == nil {
			err = p.checkReaders(ctx, e, f)
		}
		if err != nil {
			return nil, err
		}
		all, limits, words = append(all, f.Schedule), append(limits, f.AllLimits()), words[n:]
	}
	for _, wanted := range limits {
		_, _, err := p.missingLimits(ctx, e, wanted)
		if err == nil && !dry {
			err = p.createLimits(ctx, e, wanted)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// scheduleFile returns a file whose schedule has its work. If text is empty, it reads the file.
func (p *program) scheduleFile(ctx context.Context, path, text string, inputs []string) (f *workfile.File, err error) {
	if text == "" {
		text, err = p.text(path)
		if err != nil {
			return nil, err
		}
	}
	f, err = p.workflowFile(workfile.Read, path, text, inputs)
	if err != nil {
		return nil, err
	}
	if f.Schedule == nil {
		return nil, usage("%s has no schedule; add a line such as schedule: {cron: 30 2 * * *}", path)
	}
	f.Page = p.page()
	defer f.Close()
	tell := func(line string) { p.tell("%s", line) }
	err = workfile.ListCheck{Tell: tell}.ReadAll(ctx, f)
	if err == nil {
		err = f.LookAhead(ctx, p.now, tell)
	}
	if err == nil {
		f.Schedule.Work, err = f.Submission()
	}
	if err != nil {
		return nil, usageError{err}
	}
	return f, nil
}
