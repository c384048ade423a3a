package main

import (
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
)

// An export may be the next list. So it has to say who was left out during the run, also in a row that was sent before.

func saysLeftOutLater(l account.Line) bool { return strings.HasPrefix(l.Error, workfile.LeftOutLater) }

// markedError returns the error of a line. If its person was left out too late for it, or only of otherList, it says so.
func markedError(l account.Line, otherList string) string {
	why := "by heddle leave-out"
	switch {
	case saysLeftOutLater(l), !l.Job.GetLeftOut() && otherList == "":
		return l.Error
	case otherList != "":
		why = "in " + otherList
	}
	return strings.TrimSuffix(workfile.LeftOutLater+": "+why+"; "+l.Error, "; ")
}

// findLeftOutElsewhere notes who was left out of the lists that are not exported.
func (x *exported) findLeftOutElsewhere(ctx context.Context, run *account.Run) error {
	if len(x.places) == 0 || len(x.places) == len(run.Lists) {
		return nil
	}
	var idColumns []string
	for l := range x.places {
		idColumns = append(idColumns, strings.ToLower(l.List.ID))
	}
	x.leftOutOf = map[string]string{}
	return run.Each(ctx, false, func(l account.Line) error {
		if _, isExported := x.places[l.List]; l.List == nil || isExported || !l.Job.GetLeftOut() && !saysLeftOutLater(l) {
			return nil
		}
		// A number may be that of a customer in one list, and that of an order in another.
		if id := workfile.Identity(l.Row.ID); workfile.IsAddress(id) {
			x.leftOutOf[id] = l.List.Name()
		}
		for i, cell := range l.Row.Cells[:min(len(l.Row.Cells), len(l.List.List.Columns))] {
			if cell != "" && slices.Contains(idColumns, strings.ToLower(l.List.List.Columns[i])) {
				x.leftOutOf[workfile.Identity(cell)] = l.List.Name()
			}
		}
		return nil
	})
}
