package readyworker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddle "github.com/heddle-io/heddle/sdk"
)

// checkBlankExcept returns an error if one of the blank files of a series' except has had rows before. If all its files
// are blank, rows under an earlier name count too.
func checkBlankExcept(ctx context.Context, file *workfile.File, blank []string) error {
	if len(blank) == 0 {
		return nil
	}
	var facts []string
	for _, name := range blank {
		facts = append(facts, series.Fact(file.Name, series.HasExcepted, name))
	}
	anyHadRows := series.Fact(file.Name, series.HasExcepted, "")
	held, err := remembered(ctx, file.Name, append(facts, anyHadRows)...)
	if errors.Is(err, heddle.ErrDenied) { // A worker that may not start rows cannot ask, but still runs their jobs.
		return nil
	}
	if err != nil {
		return err
	}
	at := slices.IndexFunc(facts, func(fact string) bool { return held[fact] })
	areAll := len(blank) == len(file.SeriesExclusion().Except)
	if at < 0 && (!areAll || !held[anyHadRows]) {
		return nil
	}
	return blankExceptError(file.Name, blank[max(at, 0)], file.IDColumn())
}

func blankExceptError(owner, file, idColumn string) error {
	return fmt.Errorf("the suppression list (except) of %s used to have rows, but %s is now empty; restore the file or, to exclude no one, add the header row %s",
		owner, file, idColumn)
}
