package pgembed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// MinMajor is the oldest PostgreSQL release that Heddle works on.
const MinMajor = 15

var versionDigits = regexp.MustCompile(`\d+`)

// binaries finds the folder that holds postgres and initdb: on PATH, then in
// the places where Debian, Homebrew, the RPM packages and Postgres.app put
// them, the newest first. Data that exist take those of the release that made
// them. It skips programs that the user cred cannot run, such as those in root's
// home directory. If none are left, it downloads a distribution.
func binaries(ctx context.Context, data string, cred *credential) (string, error) {
	want, err := dataRelease(data)
	if err != nil {
		return "", err
	}
	var skipped string
	var others []string
	for _, dir := range candidates() {
		major, err := majorVersion(ctx, dir, cred)
		if err != nil {
			if errors.Is(err, os.ErrPermission) && cred != nil {
				skipped = fmt.Sprintf("; PostgreSQL does not run as root, and its user (uid %d) cannot run the programs in %s", cred.Uid, dir)
			}
			continue
		}
		switch {
		case want != 0 && major != want:
			if other := fmt.Sprintf("%d in %s", major, dir); !slices.Contains(others, other) {
				others = append(others, other)
			}
		case major >= MinMajor:
			return dir, nil
		default:
			skipped = fmt.Sprintf("; PostgreSQL %d in %s is too old, Heddle needs %d", major, dir, MinMajor)
		}
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if want != 0 && want != downloadedMajor {
		return "", otherRelease(data, want, others)
	}
	dir, err := download(ctx, cred)
	if err != nil && ctx.Err() == nil {
		return "", notFound(skipped, err)
	}
	return dir, err
}

// folders where packages put the binaries.
var folders = []string{
	"/usr/lib/postgresql/*/bin",
	"/usr/pgsql-*/bin",
	"/opt/homebrew/opt/postgresql@*/bin",
	"/usr/local/opt/postgresql@*/bin",
	"/home/linuxbrew/.linuxbrew/opt/postgresql@*/bin",
	"/Applications/Postgres.app/Contents/Versions/*/bin",
}

// notFound says what to do on a machine without Postgres and without a network.
func notFound(skipped string, download error) error {
	return fmt.Errorf("found no PostgreSQL %d or later on PATH or in %s%s. "+
		"Install the package postgresql (Debian, Ubuntu), postgresql-server (Fedora, RHEL) or postgresql@17 (Homebrew). The automatic download also failed: %w",
		MinMajor, strings.Join(folders, ", "), skipped, download)
}

// otherRelease says how to come by the binaries that fit the data.
func otherRelease(data string, want int, others []string) error {
	found := "no PostgreSQL"
	if len(others) > 0 {
		found = "only PostgreSQL " + strings.Join(others, ", ")
	}
	return fmt.Errorf("the data in %s was created by PostgreSQL %d, and this machine has %s; "+
		"install PostgreSQL %[2]d as well (Debian, Ubuntu: apt install postgresql-%[2]d; "+
		"macOS: brew install postgresql@%[2]d) and start again, or rename that directory to begin with an empty database", data, want, found)
}

// dataRelease is the release that made the data directory; 0: there is none yet.
func dataRelease(data string) (int, error) {
	text, err := os.ReadFile(filepath.Join(data, "PG_VERSION"))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	major, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, fmt.Errorf("PG_VERSION in %s: %q is not a version number", data, text)
	}
	return major, nil
}

// candidates lists folders that may hold the binaries, best first.
func candidates() []string {
	var dirs []string
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if real, err := filepath.EvalSymlinks(filepath.Join(dir, "postgres"+exe())); err == nil && filepath.IsAbs(real) {
			dirs = append(dirs, filepath.Dir(real))
		}
	}
	for _, pattern := range folders {
		found, _ := filepath.Glob(pattern) // the patterns are well formed
		sort.Slice(found, func(i, j int) bool { return pathVersion(found[i]) > pathVersion(found[j]) })
		dirs = append(dirs, found...)
	}
	return dirs
}

func pathVersion(dir string) int {
	n, _ := strconv.Atoi(versionDigits.FindString(filepath.Base(filepath.Dir(dir))))
	return n
}

// majorVersion runs the postgres in dir as the user cred and returns its major version.
// It fails unless initdb is there too.
func majorVersion(ctx context.Context, dir string, cred *credential) (int, error) {
	if _, err := os.Stat(filepath.Join(dir, "initdb"+exe())); err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(dir, "postgres"+exe()), "--version")
	cmd.SysProcAttr = childAttr(cred)
	cmd.Dir = "/" // the user may have no access to our working directory
	out, err := cmd.Output()
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return 0, fmt.Errorf("postgres --version: %w: %s", err, lastLine(failed.Stderr))
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(versionDigits.FindString(string(out)))
}

func exe() string {
	if runtime.GOOS == "windows" {
		return ".exe"
	}
	return ""
}
