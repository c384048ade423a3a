//go:build slow

package views

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/test/storetest"
)

// The page's reads of jobs that it knows by their keys do so too.
func TestReadsBehindAnEmptyTable(t *testing.T) {
	rounds.Long(t)
	s := openStore(t)
	ctx := context.Background()
	emptied(t, s)
	for range 60 {
		submitOne(t, s, lone("k"))
		submitOne(t, s, model.Submission{ID: newID(), Name: "few", Nodes: []model.NewNode{batch("few"), in(1, job("k")), in(1, job("k"))}})
	}
	e := &storetest.Explainer{T: t}
	e.On = traceReads(t, s, e)
	for name, read := range map[string]func() error{
		"jobs": func() error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{States: []heddlev1.State{heddlev1.State_STATE_AVAILABLE}})
			return err
		},
		"batches": func() error {
			_, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{})
			return err
		},
	} {
		if err := read(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		plans := e.Take()
		if looked := regexp.MustCompile(` using jobs_pkey on jobs j .*\n\s+Index Cond: `); len(looked.FindAllString(plans, -1)) != strings.Count(plans, " using jobs_pkey on jobs j ") || !looked.MatchString(plans) {
			t.Errorf("%s: jobs are not looked up by their keys in\n%s", name, plans)
		}
	}
}
