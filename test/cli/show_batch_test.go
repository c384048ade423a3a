package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestShowAndExplainBatchOptions(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	files := Batch("files")
	files.GetBatch().Concurrency, files.GetBatch().FailFast = 1, true
	lister := Job("list", "list")
	lister.Producer = true
	id := c.Put(Graph(files, in("files", lister), in("files", Job("a", "import")), in("files", Job("b", "import")),
		in("files", Batch("inner")), in("files/inner", Job("c", "import"))))[0]
	says := func(command, path string, texts ...string) {
		t.Helper()
		got := call(t, []string{"HEDDLE_ENGINE=" + url}, command, id+path)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(got.out), " "), text) {
				t.Errorf("%s %s lacks %q:\n%s%s", command, path, text, got.out, got.err)
			}
		}
	}
	says("show", "/files", "producers 1", "concurrency 1 at a time; 2 waiting to start", "fail fast yes")
	says("show", "", "files running 3: 1 available, 2 waiting; 1 at a time; 2 waiting to start")
	says("explain", "", `in the batch "files": 1 at a time; 2 waiting to start`)
	says("show", "/files/list", "producer yes")
	says("explain", "/files/b", `the job is waiting for its turn in the batch "files", which runs 1 at a time`)
	says("explain", "/files/inner/c", `"inner", which contains the job, is waiting for its turn in the batch "files"`)

	c.Work(1, map[string]Handler{"list": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Error: "no directory"}
	}})
	c.Want(id, "", heddlev1.State_STATE_FAILED)
	says("show", "", "files failed, stopped early, a producer did not succeed")
	says("show", "/files", "1 failed or cancelled, which fails the batch regardless of its failure tolerance", "fail fast stopped 3 of the batch's members")
	says("show", "/files/b", "state cancelled, stopped by its batch")
	says("explain", "/files/inner/c", "failed fast and stopped this job")
	says("explain", "", `the batch "files" has failed fast and stopped 3 of its members`)
}
