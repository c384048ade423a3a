package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/text/english"
)

// seriesAdvice is for somebody who adds rows to a run of several letters.
const seriesAdvice = "to email each new row of a growing list, make its file a series (see docs/series.md)"

// checkForLateRows returns an error if the files that jobs of the run have read have got new rows since. --add-rows cannot add those.
func (r *fileRun) checkForLateRows(ctx context.Context, run *report.Run, known map[string]*workfile.Known) error {
	files, err := r.rereadFiles(run)
	if err != nil {
		r.sayf("warning: could not check the nested workflow files for new rows (--add-rows skips nested files that the run has already read): %v", err)
	}
	var faults []error
	for _, file := range files {
		defer file.Close()
		for _, e := range file.Lists() {
			if known[e.Path()] == nil {
				known[e.Path()] = &workfile.Known{}
			}
			if err := e.ReadRows(ctx, known[e.Path()]); err != nil {
				r.sayf("warning: %s: cannot tell whether its list has new rows: %v", e.Path(), err)
			} else if late := e.Rows.Jobs; late > 0 {
				faults = append(faults, fmt.Errorf("%s: %s has %s that will not be sent, because --add-rows does not apply to a nested workflow file that the run has already read",
					e.Path(), e.Rows.File, english.Count(late, "new row")))
			}
		}
	}
	if faults == nil {
		return nil
	}
	return errors.Join(append(faults, errors.New(seriesAdvice))...)
}
