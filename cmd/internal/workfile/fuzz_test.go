package workfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
)

// fuzzedFiles are all that a fuzzed workflow file may read.
var fuzzedFiles = map[string]string{
	"p.csv": "email,name,consent\na@x.de,A,yes\nb@x.de,B,no\nc@x.de,C,yes\n",
	"x.csv": "email\nc@x.de\n",
	"a.txt": "Hi\nZoë ${row.name}\n",
	"a.bin": "\x00\xff",
}

var errOutsideFolder = errors.New("the path leaves the folder of the test")

// readWithin is Read for a file that may name only what lies in its folder.
func readWithin(folder, text string) (*File, error) {
	path := filepath.Join(folder, "f.yaml")
	r := &reader{path: path, now: now, file: &File{Path: path, Inputs: map[string]string{}, Page: "http://heddle.test"}}
	r.allow = func(named string) error {
		if relative, err := filepath.Rel(folder, named); err != nil || !filepath.IsLocal(relative) {
			return errOutsideFolder
		}
		return nil
	}
	return r.read(text, nil)
}

// Each mistake of a file has a place in it. A file without mistakes makes a submission that an engine accepts.
func FuzzRead(f *testing.F) {
	const top = "name: n\nonce: o\njobs:\n"
	for _, text := range []string{
		"", "a,b\n1,2\n", "name: n\njobs:\n\ta: {kind: k}\n", "name: n\n---\nname: m\n", top + "  a: &a {kind: k, args: [*a]}\n",
		top + "  a: {kind: k, after: b}\n  b: {kind: k, aftre: a}\n", top + "  a: {kind: exec, args: {program: !file ../other}}\n",
		"%YAML 1.2\n---\n" + `{"name": "n", "jobs": {"a": {"kind": "k", "args": ["\/\ud83d\ude00", 1.10, null]}}}`,
		top + "  a: &a {kind: k, queue: q, priority: 4, key: c, tenant: t, uses: [r], tags: t, timeout: 1h, deadline: 1d, retry: {attempts: 3, delay: [1s, 2d]}}\n" +
			"  b:\n    <<: *a\n    after: {a: [failed, always]}\n    need: 1\n",
		top + "  a: {ask: Go, text: Why, within: 2d, form: {n: number, c: {choices: [x, y], required: true}}}\n" +
			"  b: {kind: http, after: a, args: {url: 'http://x/${a.n}', expect: 200, timeout: 5, headers: {A: '${secret.s}'}, json: {r: '${run.id}'}}}\n",
		top + "  a: {signal: paid, within: 1h}\n  b: {ended: {unique: u, path: a/b}}\n  c: {sleep: '14:00', after: [a, b]}\n  d: {run: next.yaml, inputs: {day: 1}}\n",
		top + "  m:\n    kind: smtp\n    each: {file: p.csv, id: email, where: {consent: yes}, except: x.csv}\n    stages: {sizes: [1], pause: ask}\n    tolerance: 2.5%\n" +
			"    args:\n      to: ${row.email}\n      text: !file a.txt\n      html: |\n        <a href=\"${run.url}\">$${x}</a> # no comment\n      attachments: !file a.bin\n",
		"name: n\ninputs: {zip: 01234}\njobs:\n  a: {kind: exec, args: {program: p, args: ['${input.zip}'], env: {A: b}}}\n" +
			"limits: {r: {running: 2, rate: 5/1s, smooth: true}, key/a: {weight: 2}}\nschedule: {cron: '@daily', overlap: queue, queue-max: 2, jitter: 5m, start: 3d}\n",
		top + "  a:\n    kind: k\n    args: \"\u2028\u0085\u2029\"\n    queue: ${x}\n    key: a #b\n",
		// The reader has to refuse these itself, because the error of an engine names no line.
		"name: spring/news\njobs: {a: {kind: k}}", top + "  a: {signal: " + strings.Repeat("x", 201) + "}",
		top + "  a: {sleep: 1926-12-24}", top + "  a: {sleep: '9999-12-31T23:59-05:00'}",
		`{name: "\0", jobs: {a: {kind: k}}}`, `{name: n, once: "\0", jobs: {a: {kind: k}}}`, top + `  a: {kind: "\0"}`, top + `  a: {signal: "\0"}`,
		top + `  a: {ended: {unique: "\0"}}`, top + `  a: {ended: {unique: u, path: "\0"}}`,
	} {
		f.Add(text)
	}
	folder := f.TempDir()
	for name, content := range fuzzedFiles {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(content), 0o600); err != nil {
			f.Fatal(err)
		}
	}
	f.Fuzz(func(t *testing.T, saved string) {
		text, err := Decode([]byte(saved))
		if err != nil {
			return
		}
		file, err := readWithin(folder, text)
		if errors.Is(err, errOutsideFolder) {
			return
		}
		if err != nil {
			var mistakes Mistakes
			if !errors.As(err, &mistakes) || len(mistakes) == 0 {
				t.Fatalf("the error has no place: %v", err)
			}
			checkPlaces(t, mistakes, text)
			return
		}
		defer file.Close()
		checkPlaces(t, file.Warnings, text)
		checkEngineAccepts(t, file)
	})
}

// checkPlaces fails unless each mistake lies on a line of the workflow file, or of a file that it inserts.
func checkPlaces(t *testing.T, mistakes []Mistake, text string) {
	t.Helper()
	for _, m := range mistakes {
		content, isInserted := fuzzedFiles[filepath.Base(m.File)]
		if !isInserted {
			content = text
		}
		// YAML also ends a line at three rare characters. What is missing at the end is on the line after the last.
		lines := 2
		for _, lineBreak := range []string{"\n", "\u0085", "\u2028", "\u2029"} {
			lines += strings.Count(content, lineBreak)
		}
		if m.File == "" || m.Text == "" || m.Line < 1 || m.Line > lines || m.Column < 1 {
			t.Fatalf("this is not a place in the file: %v", m)
		}
	}
}

// checkEngineAccepts fails if a file passes all checks of the command line, and an engine would then refuse it.
func checkEngineAccepts(t *testing.T, file *File) {
	t.Helper()
	for _, e := range file.Lists() {
		if e.ReadRows(t.Context(), &Known{}) != nil {
			return
		}
	}
	if file.Check() != nil {
		return
	}
	submission, err := file.Submission()
	if err != nil {
		t.Fatalf("the file has passed its checks, but makes no submission: %v", err)
	}
	body, err := proto.Marshal(submission)
	if err == nil {
		_, err = wire.Limits{MaxBody: MaxBytes, MaxNodes: maxNodes}.Decode(body)
	}
	if err != nil {
		t.Fatalf("an engine would refuse the submission: %v", err)
	}
}

// What Decode returns is plain text, and the same however an editor saves it.
func FuzzDecode(f *testing.F) {
	for _, saved := range []string{
		"", "name: Grüße\n", "\uFEFFa\r\nb\r\r\nc\r\x1a", "\xff\xfea\x00\n\x00", "\x00a\x00\n", "\xff\xfe\x00\x00a\x00\x00\x00",
		"<meta charset=windows-1252>\nZo\xeb", "a\nZo\xeb", "ab\x00c", "%PDF-1.7",
	} {
		f.Add([]byte(saved))
	}
	f.Fuzz(func(t *testing.T, saved []byte) {
		text, err := Decode(saved)
		if err != nil {
			var line int
			_, noLine := fmt.Sscanf(err.Error(), "line %d is not valid UTF-8", &line)
			if !strings.HasPrefix(err.Error(), "the file is ") && (noLine != nil || line < 1 || line > len(saved)) {
				t.Fatalf("the error names no line: %v", err)
			}
			return
		}
		if !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x00") || strings.HasPrefix(text, "\uFEFF") {
			t.Fatalf("%q is not plain text", text)
		}
		windows := "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n")
		utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(windows)
		if err != nil {
			t.Fatal(err)
		}
		for _, other := range []string{windows, utf16} {
			if got, err := Decode([]byte(other)); err != nil || got != text {
				t.Fatalf("%q is read as %q, want %q: %v", other, got, text, err)
			}
		}
	})
}
