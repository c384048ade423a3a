package silent

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// The application is two programs, one in each language. Each is a worker and a client. It starts one job that runs through all
// failures, and then a short job every second until the file "stop" exists. It writes three lines about each job to its ledger:
//
//	submit 7
//	effect 7 attempt 1
//	result 7
var languages = []string{"go", "typescript"}

// applicationEnv has the site's directory in the process that plays the Go program.
const applicationEnv = "SILENT_APPLICATION"

func (s *site) startApplication() {
	for _, language := range languages {
		s.write(language+".ledger", "")
	}
	s.start(s.application, rig.Program{Name: "go", Args: []string{os.Args[0]}, Env: []string{applicationEnv + "=" + s.dir}})
	s.start(s.application, rig.Program{Name: "typescript", Args: []string{"node", "testdata/application.mjs", program("sdk"), s.dir}})
	for _, language := range languages {
		s.await("the long job in "+language, await.Patience, await.True(func() bool { return strings.Contains(s.ledger(language), "effect 0 ") }))
	}
}

func (s *site) ledger(language string) string { return s.read(s.path(language + ".ledger")) }

// newWork returns a check that each program has got the result of a job that it has submitted after this call.
func (s *site) newWork() func() error {
	before := map[string]int{}
	for _, language := range languages {
		before[language] = strings.Count(s.ledger(language), "submit")
	}
	return func() error {
		for language, first := range before {
			ledger, found := s.ledger(language), false
			for n := strings.Count(ledger, "submit"); n >= first && !found; n-- {
				found = strings.Contains(ledger, fmt.Sprintln("result", n))
			}
			if !found {
				return fmt.Errorf("no new job has finished in %s", language)
			}
		}
		return nil
	}
}

func (s *site) awaitWork() {
	s.t.Helper()
	s.await("work to resume", recoveryTime, s.newWork())
}

// checkLedger stops the submissions, and checks that each job has run once, in its first attempt, and that its caller has got the result.
func (s *site) checkLedger() {
	s.write("stop", "")
	for _, language := range languages {
		var ledger string
		s.await("all results in "+language, recoveryTime, func() error {
			ledger = s.ledger(language)
			for n := range strings.Count(ledger, "submit") {
				if !strings.Contains(ledger, fmt.Sprintln("result", n)) {
					return fmt.Errorf("job %d has no result", n)
				}
			}
			return nil
		})
		jobs := strings.Count(ledger, "submit")
		for n := range jobs {
			effect := fmt.Sprintf("effect %d attempt ", n)
			if all, first := strings.Count(ledger, effect), strings.Count(ledger, effect+"1\n"); all != 1 || first != 1 {
				s.t.Errorf("job %d in %s has had %d effects, %d of them in its first attempt", n, language, all, first)
			}
		}
		s.t.Logf("checked %d jobs in %s", jobs, language)
	}
}

// playApplication is the Go program. testdata/application.mjs is the other one.
func playApplication(dir string) error {
	ctx := context.Background()
	ledger, err := os.OpenFile(filepath.Join(dir, "go.ledger"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	isStopped := func() bool {
		_, err := os.Stat(filepath.Join(dir, "stop"))
		return err == nil
	}
	client, err := heddle.NewClient(heddle.ClientConfig{
		Addrs: []string{os.Getenv("HEDDLE_ENGINE")}, Token: os.Getenv("HEDDLE_TOKEN"), CAFile: os.Getenv("HEDDLE_TLS_CA"), RetryFor: await.Patience,
	})
	if err != nil {
		return err
	}
	kind := heddle.NewKind[int, heddle.None]("go")
	worker := heddle.NewWorker(client, heddle.WorkerConfig{Slots: 100})
	kind.Do(worker, func(ctx context.Context, n int) error {
		fmt.Fprintln(ledger, "effect", n, "attempt", heddle.JobInfo(ctx).Attempt)
		return await.PollEvery(ctx, time.Second, await.True(func() bool { return n > 0 || isStopped() }))
	})
	go func() {
		for n, tick := 0, time.Tick(time.Second); !isStopped(); n++ {
			fmt.Fprintln(ledger, "submit", n)
			go func() {
				if outcome, err := runJob(ctx, client, kind.Job(n), n%2 == 0); outcome == heddle.Succeeded {
					fmt.Fprintln(ledger, "result", n)
				} else {
					fmt.Println("job", n, outcome, err)
				}
			}()
			<-tick
		}
	}()
	return worker.Run(ctx)
}

// runJob submits a job, and waits for it with a stream or with long polls.
func runJob(ctx context.Context, client *heddle.Client, job heddle.Work, useStream bool) (outcome heddle.Outcome, err error) {
	run, err := client.Submit(ctx, job)
	if err != nil {
		return 0, err
	}
	if !useStream {
		return run.Wait(ctx)
	}
	for status, err := range run.Watch(ctx) {
		if err != nil {
			return 0, err
		}
		outcome = status.Outcome()
	}
	return outcome, nil
}

const typeScriptBuild = "sdk/typescript/build/silent"

var transpile = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("node", harness.Path("sdk/typescript/scripts/transpile.mjs"))
	cmd.Env = append(os.Environ(), "HEDDLE_TS_BUILD="+harness.Path(typeScriptBuild))
	return cmd.CombinedOutput()
})

// typeScriptSDK builds the SDK, and returns the path of its entry point.
func typeScriptSDK(t *testing.T) string {
	if out, err := transpile(); err != nil {
		t.Fatalf("build the TypeScript SDK: %v; run \"make node-modules\"\n%s", err, out)
	}
	return harness.Path(typeScriptBuild + "/src/index.js")
}
