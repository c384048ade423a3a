//go:build linux

package packaging

import (
	"context"
	"debug/elf"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/internal/program/envflag"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// imageVersion is what the linker sets in the programs of the image.
const imageVersion = "v1.2.3"

// image is the last stage of the Dockerfile.
type image struct {
	root, user, path string
	env, command     []string
}

// theImage follows the Dockerfile once for all tests, with this machine in the place of the stage "build".
var theImage = sync.OnceValue(func() image {
	source, out, img := filepath.Join(shared, "src"), filepath.Join(shared, "out"), image{root: filepath.Join(shared, "root")}
	copySource(source, inContext)
	args := []string{"VERSION=" + imageVersion, "TARGETOS=linux", "TARGETARCH=" + runtime.GOARCH}
	for line := range strings.Lines(strings.ReplaceAll(read("Dockerfile"), "\\\n", "")) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		rest = regexp.MustCompile(`^(--\S+ +)*`).ReplaceAllString(rest, "")
		switch words := strings.Fields(rest); instruction {
		case "RUN":
			must(output(command(context.Background(), source, args, "sh", "-c", strings.ReplaceAll(rest, "/out/", out+"/"))))
		case "COPY":
			if built, ok := strings.CutPrefix(words[0], "/out/"); ok {
				check(os.CopyFS(filepath.Join(img.root, words[1]), os.DirFS(filepath.Join(out, built))))
			}
		case "USER":
			img.user = rest
		case "ENV":
			img.env, img.path = words, strings.TrimPrefix(words[0], "PATH=")
		case "CMD":
			check(json.Unmarshal([]byte(rest), &img.command)) // in any other form, it would need a shell
		}
	}
	return img
})

// inContext reports whether .dockerignore lets a file through. The last line that matches decides.
func inContext(file string) (in bool) {
	for line := range strings.Lines(read("../.dockerignore")) {
		path, back := strings.CutPrefix(strings.TrimSpace(line), "!")
		if path == "*" || path == file || strings.HasPrefix(file, path+"/") {
			in = back
		}
	}
	return in
}

func TestImage(t *testing.T) {
	rounds.Usual(t)
	t.Parallel()
	img := theImage()
	if !regexp.MustCompile(`^[1-9]\d*:[1-9]\d*$`).MatchString(img.user) {
		t.Errorf("the user %q is root, or not a number", img.user)
	}
	wantPrograms(t, filepath.Join(img.root, img.path), imageVersion)
	wantLicenses(t, filepath.Join(img.root, "licenses"), filepath.Join(img.root, img.path))
	for _, name := range programs {
		file := must(elf.Open(program(name)))
		if slices.ContainsFunc(file.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
			t.Errorf("%s is not static", name)
		}
		file.Close()
		if !slices.Contains(strings.Fields(run(t, "..", nil, "go", "list", "-deps", "./cmd/"+name)), "time/tzdata") {
			t.Errorf("%s has no time zones, and neither has the image", name)
		}
	}
}

// The image's own command serves only those who have decided about TLS.
func TestImageCommand(t *testing.T) {
	t.Parallel()
	dsn, tokens := pgtest.DSN(t), filepath.Join(t.TempDir(), "tokens")
	newToken(t, tokens, "ada", "admin")
	e := &service{command: theImage().command, env: append(slices.Clone(theImage().env), "HEDDLE_POSTGRES="+dsn, "HEDDLE_TOKENS="+tokens)}
	if e.setting("allow-plaintext") != "" || e.setting("allow-anonymous") != "" {
		t.Errorf("the image is open by itself: %q %q", e.command, e.env)
	}
	e.env = append(e.env, "HEDDLE_ALLOW_PLAINTEXT=true")
	e.onLoopback(t)
	e.start(t)
	e.process.until(t, e.healthCheck(t, "engine", "ready"))
	e.process.stop(t, limit)
}

// A program ignores a variable that it does not know.
func TestVariablesAreFlags(t *testing.T) {
	rounds.Usual(t)
	t.Parallel()
	known := []string{"HEDDLE_IMAGE"} // of the Compose files
	help := run(t, "", nil, program("engine"), "serve", "--help") + run(t, "", nil, program("worker"), "--help")
	for _, m := range regexp.MustCompile(`(?m)^  --?([a-z-]+)`).FindAllStringSubmatch(help, -1) {
		known = append(known, envflag.Variable(m[1]))
	}
	check(filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(file, ".go") {
			return err
		}
		for _, name := range regexp.MustCompile(`HEDDLE_[A-Z_]*[A-Z]\b`).FindAllString(read(file), -1) { // a prefix ends with _
			if !slices.Contains(known, name) {
				t.Errorf("%s has %s, which no program reads", file, name)
			}
		}
		return nil
	}))
}
