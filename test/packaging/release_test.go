//go:build linux

package packaging

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/release"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/test/internal/tutorial"
)

const module = "github.com/heddle-io/heddle"

var programs = []string{"heddle", "engine", "worker"}

// npmProgram is the npm package with the program for this machine.
var npmProgram = "cli-linux-" + strings.Replace(runtime.GOARCH, "amd64", "x64", 1)

// version is the tag of the release that the tests build.
var version = release.Tag()

// plainGit keeps the user's settings out of the tests, and Git off the network.
var plainGit = []string{
	"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_ALLOW_PROTOCOL=file",
	"GIT_AUTHOR_NAME=Test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=Test", "GIT_COMMITTER_EMAIL=test@example.com",
}

// bash runs a script that must succeed, and returns its output without the last line end.
func bash(t *testing.T, dir string, env []string, script string) string {
	t.Helper()
	return strings.TrimSpace(run(t, dir, slices.Concat(plainGit, env), "bash", "-ec", script))
}

// shellBlocks returns the shell blocks under a heading of the second level.
func shellBlocks(t *testing.T, page, heading string, count int) (blocks []string) {
	t.Helper()
	_, section, _ := strings.Cut(read(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != count {
		t.Fatalf("%s has %d shell blocks under %q, want %d", page, len(blocks), heading, count)
	}
	return blocks
}

// newRepository returns a repository that has the files of the checkout, and no tag. Its release is only for this machine.
func newRepository(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	copySource(dir, func(string) bool { return true })
	config := filepath.Join(dir, ".goreleaser.yaml")
	write(config, regexp.MustCompile(`targets: \[.*\]`).ReplaceAllString(read(config), "targets: [linux_"+runtime.GOARCH+"]"), 0o644)
	bash(t, dir, nil, "git init --initial-branch=main; git add --all; git commit --message=Release; git remote add origin https://"+module)
	return dir
}

// releaseAsPrinted runs the commands of CONTRIBUTING.md. It pushes and publishes nothing.
func releaseAsPrinted(t *testing.T, repository string) {
	t.Helper()
	// The copy has no history, so a branch with the name of each earlier release's commit takes its place.
	commits := map[string]string{version: "HEAD", "flowcheck/" + version: "HEAD"}
	for _, row := range regexp.MustCompile(`(?m)^\| \[(\d+\.\d+\.\d+)\]\S+ \| ([0-9a-f]{7,}) \|`).FindAllStringSubmatch(read("../CHANGELOG.md"), -1) {
		commits["v"+row[1]] = row[2]
		bash(t, repository, nil, fmt.Sprintf(`git branch %s "$(git commit-tree -m %[1]s HEAD^{tree})"`, row[2]))
	}
	registry := httptest.NewServer(http.NotFoundHandler())
	defer registry.Close()
	blocks := shellBlocks(t, "../CONTRIBUTING.md", "How to release", 3)
	build, publish, firstTime := blocks[0], blocks[1], blocks[2]
	printed := bash(t, repository, nil, strings.NewReplacer(
		"git push origin", "git show-ref --tags",
		"npm publish", "npm publish --dry-run --registry "+registry.URL,
	).Replace(firstTime+build+publish))

	for tag, commit := range commits {
		wantText(t, printed, bash(t, repository, nil, "git rev-parse "+commit)+" refs/tags/"+tag+"\n")
	}
	var want []string
	for _, name := range []string{npmProgram, "cli", "sdk"} {
		want = append(want, "+ @heddle-io/"+name+"@"+version[1:])
	}
	if got := regexp.MustCompile(`(?m)^\+ .*`).FindAllString(printed, -1); !slices.Equal(got, want) {
		t.Errorf("npm would publish %q, want %q", got, want)
	}
}

func TestArchiveRunsTheCampaign(t *testing.T) {
	t.Parallel()
	installed.Program(t, "goreleaser")
	installed.Program(t, "npm")
	installed.Program(t, "make")
	theImage() // has compiled what this needs
	repository, dir := newRepository(t), t.TempDir()
	releaseAsPrinted(t, repository)
	name := "heddle_" + version[1:] + "_linux_" + runtime.GOARCH
	archive := filepath.Join(repository, "dist", name+".tar.gz")
	wantText(t, read(filepath.Join(repository, "dist/checksums.txt")), fmt.Sprintf("%x  %s.tar.gz\n", sha256.Sum256([]byte(read(archive))), name))
	run(t, dir, nil, "tar", "-xzf", archive)
	wantNpmPackages(t, filepath.Join(repository, "dist"), filepath.Join(dir, name))
	check(os.RemoveAll(repository))

	dir = filepath.Join(dir, name)
	wantPrograms(t, dir, version)
	wantLicenses(t, dir, dir)
	wantText(t, read(filepath.Join(dir, "deploy/systemd/heddle-engine.service")), "ExecStart")
	wantText(t, read(filepath.Join(dir, "docs/operations/upgrades.md")), "Going back")
	wantCampaign(t, dir, filepath.Join(dir, "examples/files"))
}

// A small program takes the place of the real ones, which TestArchiveRunsTheCampaign builds with their licenses and npm packages.
func TestReleaseWithoutATag(t *testing.T) {
	t.Parallel()
	installed.Program(t, "goreleaser")
	repository, dir := newRepository(t), t.TempDir()
	config := filepath.Join(repository, ".goreleaser.yaml")
	write(config, regexp.MustCompile(`main: \./cmd/\w+`).ReplaceAllString(read(config), "main: ./small"), 0o644)
	write(filepath.Join(repository, "small/main.go"), `package main; import "os"; var version string; func main() { os.Stdout.WriteString(version) }`, 0o644)
	for _, script := range []string{"tools/licenses.sh", "tools/release-npm.sh"} {
		write(filepath.Join(repository, script), "#!/bin/sh\n", 0o755)
	}
	want := version + "+" + bash(t, repository, nil, "git add --all; git commit --quiet --message=Small; git rev-parse --short=12 HEAD")

	bash(t, repository, nil, "tools/release.sh")
	name := "heddle_" + want[1:] + "_linux_" + runtime.GOARCH
	run(t, dir, nil, "tar", "-xzf", filepath.Join(repository, "dist", name+".tar.gz"))
	wantPrograms(t, filepath.Join(dir, name), want)
}

func TestVersionOfACheckout(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, file := range []string{"tools/version.sh", "tools/release.sh", "internal/release/VERSION"} {
		write(filepath.Join(dir, file), read("../"+file), 0o755)
	}
	wantAfter := func(script, want string) {
		t.Helper()
		bash(t, dir, nil, script)
		if got := bash(t, dir, nil, "tools/version.sh"); got != want {
			t.Errorf("after %q, the version is %q, want %q", script, got, want)
		}
	}
	wantAfter("test ! -e .git", version)
	commit := bash(t, dir, nil, "git init --quiet; git add --all; git commit --quiet --message=Release; git rev-parse --short=12 HEAD")
	wantAfter("git tag flowcheck/"+version, version+"+"+commit)
	wantAfter("git tag "+version, version)
	wantAfter("touch new", version+"+"+commit+".modified")

	bash(t, dir, nil, "git tag v99.0.0")
	_, err := output(command(t.Context(), dir, plainGit, "tools/release.sh"))
	wantText(t, fmt.Sprint(err), "the commit has the tag v99.0.0, but internal/release/VERSION says "+version[1:])
}

// wantNpmPackages compares the packages in dist with the unpacked archive. The tests of the TypeScript SDK install and run such packages.
func wantNpmPackages(t *testing.T, dist, archive string) {
	t.Helper()
	filesByPackage := map[string][]string{"sdk": {"LICENSE"}, "cli": {"LICENSE"}, npmProgram: {"LICENSE", "THIRD_PARTY_LICENSES.txt", "heddle"}}
	for name, files := range filesByPackage {
		packed, dir := "heddle-io-"+name+"-"+version[1:]+".tgz", t.TempDir()
		sum := sha256.Sum256([]byte(read(filepath.Join(dist, packed))))
		wantText(t, read(filepath.Join(dist, "checksums.txt")), fmt.Sprintf("%x  %s\n", sum, packed))
		run(t, dir, nil, "tar", "-xzf", filepath.Join(dist, packed), "--strip-components=1")
		for _, file := range files {
			if read(filepath.Join(dir, file)) != read(filepath.Join(archive, file)) {
				t.Errorf("%s in %s differs from that in the archive", file, packed)
			}
		}
	}
}

func wantPrograms(t *testing.T, dir, want string) {
	t.Helper()
	for _, name := range programs {
		if out := run(t, "", nil, filepath.Join(dir, name), "--version"); !slices.Contains(strings.Fields(out), want) {
			t.Errorf("%s --version prints %q, want %s", name, out, want)
		}
	}
}

// wantLicenses compares the texts in dir with the modules that the programs in bin name.
func wantLicenses(t *testing.T, dir, bin string) {
	t.Helper()
	wantText(t, read(filepath.Join(dir, "LICENSE")), "Apache License")
	texts := read(filepath.Join(dir, "THIRD_PARTY_LICENSES.txt"))
	wantText(t, texts, "\nGo go1.", "\nnpm preact ")
	for _, name := range programs {
		for _, dep := range must(buildinfo.ReadFile(filepath.Join(bin, name))).Deps {
			wantText(t, texts, "\n"+dep.Path+" "+dep.Version+": ")
		}
	}
}

// wantCampaign follows the first part of the tutorial in dir, with the programs in bin. The tests in docs follow all of it.
func wantCampaign(t *testing.T, bin, dir string) {
	t.Helper()
	example, _, found := strings.Cut(read("../docs/tutorial-campaign.md"), "\n## Your own campaign\n")
	if !found {
		t.Fatal("the tutorial no longer has the heading at which this test stops")
	}
	tutorial.NewReader(t, bin, dir).Follow(example)
}

func TestLicensesOfThePage(t *testing.T) {
	var lock struct {
		Packages map[string]struct{ Version string }
	}
	check(json.Unmarshal([]byte(read("../engine/admin/ui/package-lock.json")), &lock))
	notInThePage := regexp.MustCompile(`^@?(esbuild|oxlint|types|typescript|undici-types)(/|$)`)
	for path, p := range lock.Packages {
		name, ok := strings.CutPrefix(path, "node_modules/")
		if ok && !notInThePage.MatchString(name) && !strings.Contains(read("../tools/page-licenses.txt"), "\nnpm "+name+" "+p.Version+"\n") {
			t.Errorf("tools/page-licenses.txt lacks %s %s; name it in tools/licenses.sh, and run make ui", name, p.Version)
		}
	}
}

func TestWorkflows(t *testing.T) {
	t.Parallel()
	run(t, "..", nil, installed.Program(t, "actionlint"))
}
