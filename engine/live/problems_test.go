package live

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (f *fakePage) RepairedRuns(context.Context) (*model.RepairedRuns, error) {
	return &model.RepairedRuns{}, nil
}

func (f *fakePage) Problems(context.Context, model.ProblemSearch) (*model.Problems, error) {
	return &model.Problems{Failures: []*heddlev1.FailureGroup{{Kind: "k"}}}, nil
}

func (f *fakePage) ProblemSearch() model.ProblemSearch { return model.ProblemSearch{} }

// A kind whose errors all differ hides neither its own large cause nor other kinds.
func TestShownProblems(t *testing.T) {
	failures := func(kind string, jobs int64) *heddlev1.Problem {
		return &heddlev1.Problem{Subject: kind, Count: &heddlev1.Count{N: jobs}, Failures: &heddlev1.FailureGroup{}}
	}
	var all []*heddlev1.Problem
	for range 500 {
		all = append(all, failures("import", 1))
	}
	all = append(all, failures("import", 2000), failures("pay", 1))
	if shown := shownProblems(all); len(shown) != maxSmallCausesPerKind+2 || shown[maxSmallCausesPerKind] != all[500] || shown[maxSmallCausesPerKind+1] != all[501] {
		t.Errorf("shown: %v", shown)
	}
	for range 500 {
		all = append(all, &heddlev1.Problem{})
	}
	if n := len(shownProblems(all)); n != maxOverviewProblems {
		t.Errorf("%d are shown", n)
	}
}
