package main

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// warnOfMovedSeries warns if a file is or runs a series whose open rows read it from another path.
func (p *program) warnOfMovedSeries(ctx context.Context, e *dial.Engine, file *workfile.File) error {
	for _, entry := range file.AllEntries() {
		if entry.Run == nil || entry.Run.Ahead == nil || entry.Run.Ahead.Series == nil {
			continue
		}
		name, path := entry.Run.Ahead.Name, entry.Run.File
		runsByPath, err := openRowsByPath(ctx, e, name)
		if errors.Is(err, errSearchLimit) {
			p.sayf("only the first %s waiting jobs were checked for rows of %s that use an old location of its files", english.Number(maxJobsSearched), name)
		} else if err != nil && !isDenied(err) {
			return err
		}
		for _, other := range slices.Sorted(maps.Keys(runsByPath)) {
			if isSameFile(other, path) && isSameFile(filepath.Dir(other), filepath.Dir(path)) {
				continue
			}
			p.sayf("warning: %s has %s whose templates and suppression list still come from the old location, %s. "+
				"Those rows may still email someone whom you add only to the suppression list of %s",
				name, english.Count(len(runsByPath[other]), "open row"), other, path)
			p.sayf("  keep the old files up to date until those rows have finished, or replace the old folder with a symbolic link to the new one")
		}
	}
	return nil
}

// openRowsByPath returns the ids of the runs of a series that have yet to read its file, by the path of that file.
// With errSearchLimit, there may be more.
func openRowsByPath(ctx context.Context, e *dial.Engine, name string) (map[string]map[string]bool, error) {
	const pageSize = 500
	runsByPath := map[string]map[string]bool{}
	readPage := jobPageReader(ctx, e, &heddlev1.JobFilter{Kind: new(placeholder.RunKind), States: openStates}, true)
	for token, searched := "", 0; searched < maxJobsSearched; {
		jobs, next, err := readPage(pageSize, token)
		if err != nil {
			return nil, err
		}
		for _, job := range jobs {
			var args workfile.RunArgs
			if job.GetOptions().GetHeaders()[series.Header] != name || json.Unmarshal(job.GetArgs(), &args) != nil || args.Entry == "" {
				continue
			}
			if runsByPath[args.File] == nil {
				runsByPath[args.File] = map[string]bool{}
			}
			runsByPath[args.File][job.GetWorkflowId()] = true
		}
		if next == "" {
			return runsByPath, nil
		}
		token, searched = next, searched+len(jobs)
	}
	return runsByPath, errSearchLimit
}
