package api

import (
	"bufio"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/test/harness"
)

// tell sends news of a job that was submitted alone.
func tell(t *testing.T, c *Client, id string, news *heddlev1.JobNews) {
	t.Helper()
	workflow := uuid.MustParse(id)
	news.Lease, news.Attempt = &heddlev1.HeldLease{WorkflowId: workflow[:], Node: 1, Lease: 7}, 1
	if _, err := c.Tell(t.Context(), connect.NewRequest(&heddlev1.TellRequest{News: []*heddlev1.JobNews{news}})); err != nil {
		t.Fatal(err)
	}
}

// The JavaScript of docs/progress.md follows a run to its end, although its first requests fail as in a deploy.
func TestScriptOfTheProgressGuide(t *testing.T) {
	t.Parallel()
	installed.Program(t, "node")
	guide, err := os.ReadFile("../../docs/progress.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(guide), "```js\n")
	script, _, _ = strings.Cut(script, "```")
	const site = "https://heddle.example.com"
	if !strings.Contains(script, site) {
		t.Fatalf("the script does not call %s:\n%s", site, script)
	}
	e, c := harness.NewEngine(t, nil)
	url, id := "http://"+e.Addr(), c.Put(Lone("load", "{}", nil))[0]
	token := MustCallJSON(t, url, "ProgressService/CreateToken", `{"workflowId": "`+id+`"}`)["token"]
	var requests atomic.Int32
	deploying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1) {
		case 1:
			panic(http.ErrAbortHandler)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			e.Handler().ServeHTTP(w, r)
		}
	}))
	t.Cleanup(deploying.Close)
	script = fmt.Sprintf("const token = %q;\n%s", token, strings.ReplaceAll(script, site, deploying.URL))
	node := exec.CommandContext(t.Context(), "node", "--input-type=module", "-e", script)
	node.Stderr = t.Output()
	out, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	shows := func(want string) {
		for lines.Scan() {
			if lines.Text() == want {
				return
			}
		}
		t.Errorf("the script never showed %q", want)
	}
	shows("0 of 1")
	tell(t, c, id, &heddlev1.JobNews{Progress: &heddlev1.JobProgress{Done: 3, Total: 9}})
	shows("3 of 9")
	c.Work(1, map[string]Handler{"load": ok})
	shows("9 of 9")
	for lines.Scan() {
		t.Log(lines.Text())
	}
	if err := node.Wait(); err != nil {
		t.Error(err)
	}
}

// JSON cannot name every stored time. One that it cannot does not cost the whole answer.
func TestTimesBeyondTheCalendar(t *testing.T) {
	t.Parallel()
	const first, last = "0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z"
	dsn := Database(t)
	e := harness.StartEngine(t, harness.EngineConfig(t, dsn))
	c, url := Dial(t, e.Addr()), "http://"+e.Addr()
	id := c.Put(Lone("load", "{}", nil))[0]
	lines, err := proto.Marshal(&heddlev1.LogLines{Lines: []*heddlev1.StoredLine{
		{Number: 1, AtUs: 1_800_000_000_000_000_000}, {Number: 2, AtUs: math.MinInt64},
	}})
	if err != nil {
		t.Fatal(err)
	}
	tell(t, c, id, &heddlev1.JobNews{Chunks: []*heddlev1.LogChunk{{First: 1, Last: 2, Lines: lines}}})
	if got := fmt.Sprint(MustCallJSON(t, url, "ProgressService/Logs", `{"workflowId": "`+id+`", "wait": "30s"}`)); !strings.Contains(got, first) || !strings.Contains(got, last) {
		t.Errorf("the lines are %s", got)
	}
	pgtest.Exec(t, dsn, "UPDATE heddle.jobs SET run_at = '10009-01-01'")
	if got := fmt.Sprint(MustCallJSON(t, url, "JobService/Get", `{"id": "`+id+`"}`)); !strings.Contains(got, last) {
		t.Errorf("the job is %s", got)
	}
}
