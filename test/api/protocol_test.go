package api

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/test/harness"
)

// The worker of docs/protocol.md starts each job once, even if the engine restarts. It keeps to time limits, and stops gracefully.
func TestWorkerOfTheProtocolGuide(t *testing.T) {
	t.Parallel()
	installed.Program(t, "node")
	guide, err := os.ReadFile("../../docs/protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(guide), "```js\n")
	script, _, _ = strings.Cut(script, "```")

	config := harness.EngineConfig(t, Database(t))
	e := harness.StartEngine(t, config)
	c := Dial(t, e.Addr())
	const jobs = 60
	var subs []*heddlev1.Submission
	for i := range jobs {
		subs = append(subs, Lone("greet", fmt.Sprintf(`"%d"`, i), nil))
	}
	ids := c.Put(subs...)

	ctx, cancel := context.WithTimeout(t.Context(), limit) // Its end kills the worker, and so ends every wait for it.
	defer cancel()
	node := exec.CommandContext(ctx, "node", "--input-type=module", "-e", script)
	node.Env = append(os.Environ(), "HEDDLE_ENGINE=http://"+e.Addr(), "HEDDLE_TOKEN=")
	node.Stderr = t.Output()
	out, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	starts, lines := map[string]int{}, bufio.NewScanner(out)
	for len(starts) < jobs/2 && lines.Scan() {
		starts[lines.Text()]++
	}
	if len(starts) < jobs/2 {
		t.Fatalf("the worker has ended: %v", node.Wait())
	}
	c = Dial(t, harness.RestartEngine(t, e, config).Addr())
	for i, id := range ids {
		if got, want := string(c.Want(id, "", heddlev1.State_STATE_SUCCEEDED).GetResult()), fmt.Sprintf(`"hello, %d"`, i); got != want {
			t.Errorf("the result is %s, want %s", got, want)
		}
	}
	hurried := &heddlev1.JobOptions{Timeout: durationpb.New(time.Millisecond), Retry: &heddlev1.RetryPolicy{Attempts: 1}}
	c.Want(c.Put(Lone("greet", `"in a hurry"`, hurried))[0], "", heddlev1.State_STATE_FAILED)

	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for lines.Scan() {
		starts[lines.Text()]++
	}
	if err := node.Wait(); err != nil {
		t.Error(err)
	}
	for job, n := range starts {
		if n != 1 {
			t.Errorf("%s: started %d times", job, n)
		}
	}
}
