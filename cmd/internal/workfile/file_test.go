package workfile

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

var now = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

// load reads a workflow file and its lists. The other files are names and contents.
func load(t *testing.T, text string, others ...string) (*File, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	for pair := range slices.Chunk(others, 2) {
		if err := os.WriteFile(pair[0], []byte(pair[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := Decode([]byte(text))
	if err != nil {
		return nil, err
	}
	f, err := Read("f.yaml", text, nil, now)
	if err != nil {
		return nil, err
	}
	t.Cleanup(f.Close)
	for _, e := range f.Lists() {
		if err := e.ReadRows(t.Context(), &Known{}); err != nil {
			return nil, err
		}
	}
	return f, f.Check()
}

func submission(t *testing.T, text string, others ...string) *heddlev1.Submission {
	t.Helper()
	f, err := load(t, text, others...)
	if err != nil {
		t.Fatal(err)
	}
	s, err := f.Submission()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestMistakes(t *testing.T) {
	const top, mail = "name: n\njobs:\n", "name: n\njobs:\n  a:\n    kind: smtp\n    args:\n      to: a@b.c\n"
	for text, want := range map[string]string{
		"":                                       "f.yaml:1:1: the file is empty",
		"email,name\na@b.c,A\n":                  "1:1: this is not a workflow file",
		top + "\ta: {kind: k}\n":                 "3:1: this is not YAML: found character that cannot start any token; the line is indented with a tab",
		top + "  a:\n    kind: k\n\tqueue: q\n":  "5:1: this is not YAML: found a tab character that violates indentation; the line is indented with a tab",
		top + "\u00a0\u00a0a: {kind: k}\n":       "3:1: the line is indented with no-break spaces",
		top + "  a: {kind: k}\n---\nname: m\n":   "5:1: a second YAML document begins here",
		top + "  a: {kind: k}\n  a: {kind: k}\n": `4:3: jobs has the key "a" twice; the first is on line 3`,
		top + "  a: &a {kind: k, args: [*a]}\n":  "its aliases expand to too much",
		top + "  a: {kind: k, aftre: b}\n":       `3:16: "aftre" is not a key of a; did you mean "after"?`,
		top + "  a: {kind: k, sleep: 1h}\n":      "3:3: a needs exactly one of the keys kind, run, ask, signal, ended and sleep",
		"name:\u00a0n\njobs:\n  a: {kind: k}\n":  "1:1: this is not YAML: mapping values are not allowed in this context; a no-break space follows the colon",
		"```yaml\nname: n\n```\n":                "remove the lines with ```",
		top + "  row: {kind: k}\n":               `3:3: "row" cannot be the name of a job`,
		top + "  a: {kind: k, after: b}\n":       `3:23: after: there is no job "b"`,
		top + "  a: {kind: k, timeout: 10}\n":    `3:25: timeout: "10" is not a duration`,
		top + "  a: {kind: k, each: p.csv}\n":    `3:22: a file with "each" needs a once key`,
		top + "  a: {run: next.yaml}\n":          `a file with "run" needs a once key`,
		top + "  a: {kind: k, key: ${row.a}}\n":  "3:1: this is not YAML: did not find expected ',' or '}'; inside [ ] or { }, a value with a placeholder needs quotes",
		top + "  a: {ask: '${run.id}'}\n":        "3:13: ${run.id}: ask is evaluated before the run starts",

		top + "  a: {kind: k, after: b}\n  b: {kind: k, after: a}\n":              "3:3: a can never start, because it waits for itself: a after b after a",
		top + "  a: {kind: k, args: '${secret.s}'}\n":                             "3:23: ${secret.s}: a custom job kind is evaluated before the run starts",
		top + "  a: {kind: http, args: {url: example.com}}\n":                     `3:3: a: url: "example.com" is not an http or https URL`,
		top + "  a: {kind: k}\ninputs: {region: }\n":                              "4:10: the input region has no default; add region=VALUE",
		top + "  a: {kind: k}\nonce: x\nschedule: {cron: '@daily'}\n":             `4:7: set "once" or "schedule", not both`,
		top + "  a: {kind: k}\nlimits: {smtp/a: {rate: 30}}\n":                    `4:25: rate: "30" is neither "unlimited" nor a count per period`,
		top + "  a: {kind: k}\n  b: {kind: exec, args: {program: '${a.name}'}}\n": "4:36: ${a.name}: b does not wait for a",

		mail:                                                    "3:3: a needs text or html in its args",
		mail + "      text: Offer #1 today\n":                   `7:13: text: YAML treats "#1 today" as a comment`,
		mail + "      text: News: spring\n":                     "7:1: this is not YAML: mapping values are not allowed in this context; a value with a colon needs quotes",
		mail + "      html: letter.html\n":                      `7:13: html would be the literal text "letter.html"; to insert that file, write !file letter.html`,
		mail + "      text: !file none.txt\n":                   "7:13: !file none.txt: open none.txt:",
		mail + "      text: !include a.txt\n":                   "7:13: text cannot have the tag !include",
		mail + "      text: !file a.txt\n":                      `a.txt:2:5: ${row.a}: a has no "each"`,
		mail + "      text: !file latin.txt\n":                  "7:13: !file latin.txt: line 2 is not valid UTF-8 (it has the byte 0xEB); save the file as UTF-8",
		mail + "      text: Hi {{ row.name }}\n":                `7:13: "{{ row.name" would be sent literally`,
		mail + "      html: <a href=/$%7Brow.a%7D>\n":           `7:13: "$%7Brow.a" would be sent literally`,
		mail + "      html: <b>$</b>{row.a}\n":                  `7:13: "{row.a" would be sent literally`,
		mail + "      text: !file a.rtf\n":                      "the file is rich text (RTF)",
		mail + "      text: ${secret.shop}\n":                   "7:13: ${secret.shop}: an email cannot use a secret",
		mail + "      text: |\n        a\n        $${b} ${c}\n": "9:15: ${c} is not a placeholder",
		mail + "      cc: a@b.c, d@e.f\n":                       `7:11: cc: "a@b.c, d@e.f" is not a single email address; write several as a list`,
	} {
		_, err := load(t, text, "a.txt", "Hi\nZoë ${row.a}", "latin.txt", "Hi\nZo\xeb", "a.rtf", `{\rtf1 Hi}`)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n got %v\nwant %s", text, err, want)
		}
	}
	_, err := load(t, "nmae: n\njobs:\n  a: {kind: k, priority: 9}\n  b: {ask: '${x.y}', within: soon}\n")
	if all, _ := err.(Mistakes); len(all) != 5 { //nolint:errorlint // Read does not wrap it
		t.Errorf("not all mistakes at once:\n%v", err)
	}
}

func TestValuesStayAsTyped(t *testing.T) {
	s := submission(t, `
name: n
inputs: {zip: 01234}
jobs:
  a: &shared
    kind: exec
    queue: 007
    args: {program: p, args: [01234, 1.10, no, 2026-01-02, 1e3, ~, "${input.zip}"], timeout: 90}
  b:
    <<: *shared
    kind: http
    args: {url: "http://x", expect: 204, json: {z: 1.10, a: 01234, b: true, c: "true", d: no, e: null, f: 9007199254740993}}
  c:
    kind: smtp
    args: {to: a@b.c, text: "$${row.a}", attachments: !file a.bin}
`, "a.bin", "\x00\xff")
	for i, want := range []string{
		`007 {"args":["01234","1.10","no","2026-01-02","1e3","~","01234"],"program":"p","timeout":90}`,
		`007 {"expect":[204],"json":{"z":1.10,"a":"01234","b":true,"c":"true","d":"no","e":null,"f":9007199254740993},"url":"http://x"}`,
		` {"attachments":[{"base64":"AP8=","name":"a.bin"}],"text":"${row.a}","to":["a@b.c"]}`,
	} {
		if job := s.GetGraph().GetNodes()[i].GetJob(); job.GetQueue()+" "+string(job.GetArgs()) != want {
			t.Errorf(" got %s %s\nwant %s", job.GetQueue(), job.GetArgs(), want)
		}
	}
}

func TestHoweverItWasSaved(t *testing.T) {
	const file = "name: Grüße\njobs:\n\n  a:\n    kind: smtp\n    args:\n      to: a@b.c\n      text: |\n        Zoë\n        two\n      html: !file a.html\n"
	const letter = "<meta charset=windows-1252>\n<p>Zoë ${run.name}\n"
	want := submission(t, file, "a.html", letter)
	utf16 := func(order unicode.Endianness, bom unicode.BOMPolicy) func(string) string {
		return func(s string) string {
			s, _ = unicode.UTF16(order, bom).NewEncoder().String(strings.ReplaceAll(s, "\n", "\r\n"))
			return s
		}
	}
	for name, save := range map[string]func(string) string{
		"BOM":             func(s string) string { return "\uFEFF" + s },
		"CRLF":            strings.NewReplacer("\n", "\r\n").Replace,
		"CR":              strings.NewReplacer("\n", "\r").Replace,
		"UTF-16 LE":       utf16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16 BE":       utf16(unicode.BigEndian, unicode.UseBOM),
		"a tab by itself": strings.NewReplacer("jobs:\n\n", "jobs:\n\t\n").Replace,
	} {
		if got := submission(t, save(file), "a.html", save(letter)); !proto.Equal(got, want) {
			t.Errorf("%s: %v", name, got)
		}
	}
	legacy, _ := charmap.Windows1252.NewEncoder().String(letter)
	for _, html := range []string{legacy, utf16(unicode.LittleEndian, unicode.IgnoreBOM)(letter)} {
		if _, err := load(t, file, "a.html", html); err == nil || !strings.Contains(err.Error(), "save the file as UTF-8") {
			t.Errorf("%q: %v", html, err)
		}
	}
}

const list = "name: n\nonce: o\njobs:\n  m:\n    kind: smtp\n    args: {to: '${row.email}', text: '${row.name}'}\n    each: "

func TestRows(t *testing.T) {
	const people = "Email;Name;Consent\na@x.de;A;YES\nb@x.de;B;no\nC@x.de;C;yes\nA@X.de;A2;yes\n;D;yes\ne@x.de;#N/A;yes\nf@x.de;;yes\ng@x;G;yes\nh@x.de;H;yes\n"
	for _, except := range []string{"date,EMAIL\n1,c@X.de\n", "c@x.de", "\uFEFFAddress\r\n\"c@x.de\" \r\n"} {
		f, err := load(t, list+"{file: p.csv, id: email, where: {consent: yes}, except: x.csv}", "p.csv", people, "x.csv", except)
		if err != nil {
			t.Fatal(err)
		}
		rows := f.Entries[0].Rows
		if got := fmt.Sprint(rows.Read, rows.Jobs, rows.LeftOut); got != "9 2 map[bad:5 except:1 where:1]" {
			t.Fatalf("except %q: %s\n%q", except, got, rows.Faults)
		}
		for i, want := range []string{`line 5: the id "A@X.de" is also on line 2`, "line 6: the id in the column", "#N/A", "line 8: text: ${row.name} is empty", `line 9: to: "g@x"`} {
			if !strings.Contains(rows.Faults[i], want) {
				t.Errorf("%s, want %s", rows.Faults[i], want)
			}
		}
	}
	const short = "email,name,more\na@x.de,A,1\nb@x.de,B\nc@x.de,C,3\n"
	if _, err := load(t, list+"p.csv", "p.csv", short); err == nil || !strings.Contains(err.Error(), "line 3") {
		t.Errorf("a short line: %v", err)
	}
	if f, err := load(t, list+"{file: p.csv, ragged: true}", "p.csv", short); err != nil || f.Entries[0].Rows.Jobs != 3 {
		t.Errorf("a short line with ragged: %v", err)
	}
	for _, except := range []string{"", "name,date\nC,1\n"} {
		if _, err := load(t, list+"{file: p.csv, id: email, except: x.csv}", "p.csv", people, "x.csv", except); err == nil {
			t.Errorf("the except %q is accepted", except)
		}
	}
}

func TestTheLetterIsInOneJob(t *testing.T) {
	long := strings.Repeat("é", 9000)
	s := submission(t, "name: n\nonce: o\njobs:\n  m:\n    kind: smtp\n    each: {file: p.csv, id: id}\n    stages: {sizes: [1, 5], pause: 1h}\n    args: {to: '${row.email}', text: !file a.txt}\n",
		"a.txt", "The letter", "p.csv", "id,email,note\na/b,a@x.de,"+long+"\n"+long+",b@x.de,\n")
	var names []string
	for _, n := range s.GetGraph().GetNodes() {
		names = append(names, clip(n.GetName(), 8))
		if strings.Contains(string(n.GetJob().GetArgs()), "The letter") != (n.GetName() == "template") {
			t.Errorf("%s has %s", n.GetName(), n.GetJob().GetArgs())
		}
	}
	if got := strings.Join(names, " "); got != "m template stage-1 a%2Fb pause-1 stage-2 éééé" {
		t.Errorf("nodes: %s", got)
	}
	job := s.GetGraph().GetNodes()[3].GetJob()
	if row, _ := rows.RowOf(job.GetOptions().GetHeaders()); row.Cells[2] != long || string(job.GetArgs()) != `{"template":"m/template","row":{"email":"a@x.de"}}` {
		t.Errorf("the row's job: %s", job.GetArgs())
	}
}

func TestAnAddressThatNamesAMailIsItsTag(t *testing.T) {
	for each, want := range map[string]string{"{file: p.csv, id: email}": "news a@x.de", "{file: p.csv}": "news"} {
		s := submission(t, "name: n\nonce: o\njobs:\n  m:\n    kind: smtp\n    each: "+each+"\n    tags: news\n    args: {to: '${row.email}', text: Hello}\n", "p.csv", "email\na@x.de\n")
		if got := strings.Join(s.GetGraph().GetNodes()[3].GetJob().GetOptions().GetTags(), " "); got != want {
			t.Errorf("%s: the tags are %q, want %q", each, got, want)
		}
	}
}

func TestAFileHasATenant(t *testing.T) {
	s := submission(t, "name: n\ninputs: {shop: t07}\ntenant: ${input.shop}\njobs:\n  a: {kind: k}\n  b: {kind: k, tenant: own}\n")
	nodes := s.GetGraph().GetNodes()
	if got := []string{s.GetTenant(), nodes[0].GetJob().GetTenant(), nodes[1].GetJob().GetTenant()}; !slices.Equal(got, []string{"t07", "t07", "own"}) {
		t.Errorf("the run and its jobs have the tenants %q", got)
	}
}

func TestShortest(t *testing.T) {
	rows := "email,name\n"
	for i := range 100 {
		rows += fmt.Sprintf("a%d@x.de,A\n", i)
	}
	for more, want := range map[string]time.Duration{
		"uses: smtp/a":             3 * time.Minute,
		"uses: smtp/b":             99 * time.Second,
		"uses: 'smtp/${row.name}'": 0,
		"uses: smtp/a\n    stages: {sizes: 10, pause: 1h}\n    after: z\n  z: {sleep: 5m}": time.Hour + 7*time.Minute,
	} {
		f, err := load(t, list+"p.csv\n    "+more+"\nlimits: {smtp/a: {rate: 30/1m}, 'smtp/*': {rate: 60/1m, smooth: true}}", "p.csv", rows)
		if err != nil {
			t.Fatal(err)
		}
		if got := f.Shortest(f.Limits, now).Round(time.Millisecond); got != want {
			t.Errorf("%s: %v, want %v", more, got, want)
		}
	}
}

// The manual shows the files of the examples.
func TestExamplesAreInTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/files.md")
	files, _ := filepath.Glob("../../../examples/files/*.yaml")
	ofSeries, seriesErr := os.ReadFile("../../../docs/series.md")
	if err != nil || seriesErr != nil || len(files) != 7 {
		t.Fatal(files, err, seriesErr)
	}
	manual = append(manual, ofSeries...)
	for _, path := range files {
		text, _ := os.ReadFile(path)
		if _, body, _ := strings.Cut(string(text), "\n"); body == "" || !strings.Contains(string(manual), body) {
			t.Errorf("%s is neither in docs/files.md nor in docs/series.md", path)
		}
	}
}

func TestAnInputMustBeUTF8(t *testing.T) {
	const text = "{name: n, inputs: {who: x}, jobs: {m: {kind: greet, args: '${input.who}'}}}"
	_, err := Read("f.yaml", text, map[string]string{"who": "M\xfcller"}, now)
	if err == nil || !strings.Contains(err.Error(), `the input who is "M\xfcller", which is not valid UTF-8`) {
		t.Errorf("the error is %v", err)
	}
}

func TestALineThatCannotBeReadDoesNotHideEarlierBadRows(t *testing.T) {
	f, err := load(t, mailsTo("p.csv", "text: Hi"), "p.csv", "email,name\na@x.de,A\n")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("p.csv", []byte("email,name\nnobody,A\nb@x.de\nc@x.de,C\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err = ListCheck{Tell: func(string) {}}.ReadAll(t.Context(), f)
	for _, want := range []string{`line 2: to: "nobody"`, "line 3 has 1 cell"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the error is %v, want %q in it", err, want)
		}
	}
}
