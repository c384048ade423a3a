package upgrade

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/cluster/upgrade/workload"
	"github.com/heddle-io/heddle/test/harness"
)

const releasesDir = "testdata/releases"

type release struct{ version, commit string }

// releases lists the recorded releases, oldest first. Never remove one: its data must open in every later release.
var releases = []release{
	{"0.1.0", "07d4ffa"},
	{"0.2.0", "728eaa2"},
	{"0.3.0", "440cb08"},
	{"0.4.0", "4255b40"},
	{"0.5.0", "bb9c5f95"},
	{"0.6.0", "fe23d473"},
	{"0.7.0", "486e7ed5"},
	{"0.8.0", "655364e6"},
	{"0.9.0", "5dd66961"},
	{"0.10.0", "74783f2c"},
	{"0.11.0", "de292f66"},
}

func TestDataOfEveryReleaseOpens(t *testing.T) {
	t.Parallel()
	checkListOfReleases(t)
	for _, release := range releases {
		t.Run(release.version, func(t *testing.T) {
			t.Parallel()
			u := openRelease(t, release.version)
			var finishers []func()
			for _, feature := range features {
				if u.isAtLeast(feature.since) {
					finishers = append(finishers, feature.open(u))
				}
			}
			startWorker(t, u.app.NewWorker(u.client, "default", workload.LaterQueue, workload.RepairQueue))
			for _, finish := range finishers {
				finish()
			}
			awaitIdle(t, u.client)
			u.checkCalls()
		})
	}
}

func checkListOfReleases(t *testing.T) {
	t.Helper()
	entries, err := os.ReadDir(releasesDir)
	check(t, err)
	var recorded, listed []string
	for _, entry := range entries {
		recorded = append(recorded, entry.Name())
	}
	for _, release := range releases {
		listed = append(listed, release.version)
	}
	checkSameLines(t, "the recordings in "+releasesDir+", compared with the list of releases", recorded, listed)
	// A release is tagged after its recording, so the two commits can differ.
	row := regexp.MustCompile(`(?m)^\| \[?([\d.]+).*\| ` + harness.LastRelease + ` \|`).FindSubmatch(readFile(t, harness.Path("CHANGELOG.md")))
	if row == nil {
		t.Errorf("the table of releases in CHANGELOG.md lacks the last release, %s; add it", harness.LastRelease)
	} else if !slices.Contains(listed, string(row[1])) {
		t.Errorf("the last release is not in the list; run \"test/cluster/upgrade/record.sh %s\", and add it", harness.LastRelease)
	}
}

// upgraded is today's engine on the data of one release. Its methods fail the test if a request fails.
type upgraded struct {
	t         *testing.T
	ctx       context.Context
	version   string
	url       string
	recording workload.Recording
	app       *workload.App
	// Only sealedClient has the codecs.
	client, sealedClient *heddle.Client
	// wantCalls has the labels of all calls that should follow the upgrade. newWork has those that need new idempotency keys.
	wantCalls, newWork []string
}

func openRelease(t *testing.T, version string) *upgraded {
	t.Helper()
	dir := filepath.Join(releasesDir, version)
	config := restoreDatabase(t, dir)
	if isAtLeast(version, "0.11.0") {
		// An operation selects rows by their transaction IDs, which an upgrade keeps, but a restore does not.
		pgtest.Exec(t, config.Postgres, "UPDATE heddle.operations SET seen = pg_current_snapshot()")
	}
	config.Ephemeral, config.DataDir = false, t.TempDir()
	extractTar(t, readGzip(t, filepath.Join(dir, "data-dir.tar.gz")), config.DataDir)
	e := embedded.Start(t, config)

	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	t.Cleanup(cancel)
	u := &upgraded{
		t: t, ctx: ctx, version: version, url: "http://" + e.Addr(), app: &workload.App{IsUpgraded: true},
		client: newClient(t, e), sealedClient: newClient(t, e, workload.Codecs()...),
	}
	check(t, u.client.ResumeCluster(ctx)) // the database comes from a dump
	check(t, json.Unmarshal(readFile(t, filepath.Join(dir, "recording.json")), &u.recording))
	return u
}

func extractTar(t *testing.T, archive []byte, dir string) {
	t.Helper()
	reader := tar.NewReader(bytes.NewReader(archive))
	for {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		check(t, err)
		path, info := filepath.Join(dir, header.Name), header.FileInfo()
		if info.IsDir() {
			check(t, os.MkdirAll(path, info.Mode().Perm()))
			continue
		}
		content, err := io.ReadAll(reader)
		check(t, err)
		check(t, os.WriteFile(path, content, info.Mode().Perm()))
	}
}

func (u *upgraded) isAtLeast(version string) bool { return isAtLeast(u.version, version) }

func isAtLeast(recorded, version string) bool {
	index := func(version string) int {
		return slices.IndexFunc(releases, func(r release) bool { return r.version == version })
	}
	if index(version) < 0 { // it is not released yet
		return false
	}
	return index(recorded) >= index(version)
}

// expectCalls adds to the calls that should follow the upgrade. Each label counts once.
func (u *upgraded) expectCalls(labels ...string) { u.wantCalls = append(u.wantCalls, labels...) }

// expectNewWork is expectCalls for work that deliberately repeats recorded work.
func (u *upgraded) expectNewWork(labels ...string) {
	u.expectCalls(labels...)
	u.newWork = append(u.newWork, labels...)
}

// checkOrder checks that the calls with these labels have started in this order.
func (u *upgraded) checkOrder(want ...string) {
	u.t.Helper()
	var got []string
	for _, call := range u.app.Calls() {
		if slices.Contains(want, call.Label) {
			got = append(got, call.Label)
		}
	}
	if !slices.Equal(got, want) {
		u.t.Errorf("the order of the calls is %q, want %q", got, want)
	}
}

// checkCalls checks that only the expected calls have run, and that each repeated call has kept its keys.
func (u *upgraded) checkCalls() {
	recordedKeys := map[string]map[string]string{}
	for _, call := range u.recording.Calls {
		recordedKeys[call.Label] = call.Keys
	}
	var labels []string
	for _, call := range u.app.Calls() {
		labels = append(labels, call.Label)
		for name, recorded := range recordedKeys[call.Label] {
			got, isNewWork := call.Keys[name], slices.Contains(u.newWork, call.Label)
			if !isNewWork && got != recorded {
				u.t.Errorf("%s: %s has changed from %q to %q", call.Label, name, recorded, got)
			}
			if isNewWork && name == "IdempotencyKey" && got == recorded {
				u.t.Errorf("%s: new work has the recorded idempotency key %q", call.Label, recorded)
			}
		}
	}
	checkSameLines(u.t, "the calls after the upgrade", labels, u.wantCalls)
}

func (u *upgraded) check(err error) {
	u.t.Helper()
	check(u.t, err)
}

func (u *upgraded) runID(label string) string {
	u.t.Helper()
	id, ok := u.recording.Runs[label]
	if !ok {
		u.t.Fatalf("the recording has no run %q", label)
	}
	return id
}

func (u *upgraded) run(label string) *heddle.Run {
	u.t.Helper()
	return u.client.Run(u.runID(label))
}

func (u *upgraded) submit(work heddle.Work) *heddle.Run {
	u.t.Helper()
	run, err := u.client.Submit(u.ctx, work)
	u.check(err)
	return run
}

func (u *upgraded) status(run *heddle.Run) *heddle.Status {
	u.t.Helper()
	status, err := run.Get(u.ctx)
	u.check(err)
	return status
}

// job returns the status of a job that was submitted on its own.
func (u *upgraded) job(run *heddle.Run) *heddle.JobStatus {
	u.t.Helper()
	for job, err := range u.client.Jobs(u.ctx, heddle.JobFilter{WorkflowID: run.ID()}) {
		u.check(err)
		return job
	}
	u.t.Fatalf("run %s has no job", run.ID())
	return nil
}

func (u *upgraded) retry(run *heddle.Run) {
	u.t.Helper()
	_, err := run.Retry(u.ctx, heddle.RetryOptions{})
	u.check(err)
}

// awaitOutcome waits for a run to finish, or for its node at a path, and checks the outcome.
func (u *upgraded) awaitOutcome(run *heddle.Run, want heddle.Outcome, path ...string) {
	u.t.Helper()
	got, err := run.Wait(u.ctx, path...)
	u.check(err)
	checkEqual(u.t, "the outcome", got, want)
}

// awaitResult waits for the job or flow at a path to finish, and checks that its result is want, joined by commas.
func (u *upgraded) awaitResult(run *heddle.Run, path string, want ...string) {
	u.t.Helper()
	u.awaitOutcome(run, heddle.Succeeded, path)
	got, err := workload.Work.ResultOf(u.ctx, run, path)
	u.check(err)
	checkEqual(u.t, "the result", got, strings.Join(want, ", "))
}

// awaitError waits for the job or flow at a path to fail, and checks that its error contains a text.
func (u *upgraded) awaitError(run *heddle.Run, path, want string) {
	u.t.Helper()
	u.awaitOutcome(run, heddle.Failed, path)
	if _, err := workload.Work.ResultOf(u.ctx, run, path); err == nil || !strings.Contains(err.Error(), want) {
		u.t.Errorf("the error is %v, want one that contains %q", err, want)
	}
}

// awaitReason waits until the engine gives a reason why the job at a path is not running.
func (u *upgraded) awaitReason(run *heddle.Run, path, code string) {
	u.t.Helper()
	await.NoError(u.t, "the job has the reason "+code, func() error {
		reasons, err := run.Explain(u.ctx, path)
		if err != nil {
			return await.Abort(err)
		}
		if !slices.ContainsFunc(reasons, func(reason heddle.Reason) bool { return reason.Code == code }) {
			return fmt.Errorf("its reasons are %v", reasons)
		}
		return nil
	})
}

// checkKeyHolder checks that a client's submission joins the recorded run with a label.
func (u *upgraded) checkKeyHolder(client *heddle.Client, duplicate heddle.Job, label string) {
	u.t.Helper()
	run, err := client.Submit(u.ctx, duplicate)
	u.check(err)
	checkEqual(u.t, "the run that holds the key", run.ID(), u.runID(label))
}

func checkEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %+v, want %+v", what, got, want)
	}
}
