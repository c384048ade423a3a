package cli

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// office is an engine, a ready-made worker, a mail server, and a directory for files.
type office struct {
	*relay
	t        *testing.T
	url, dir string
	client   *enginetest.Client
}

func newOffice(t *testing.T, workerFlags ...string) *office {
	relay, relayAddr := startRelay(t)
	o := &office{t: t, dir: t.TempDir(), relay: relay}
	o.url, o.client = startEngine(t, func(*engine.Config) {})
	startWorker(t, append([]string{
		"--engine", o.url, "--smtp-addr", relayAddr, "--smtp-security", "none", "--smtp-from", "shop@example.com", "--allow-http", "127.0.0.1",
	}, workerFlags...)...)
	return o
}

func (o *office) env() []string { return []string{"HEDDLE_ENGINE=" + o.url} }

func (o *office) write(name, text string) string {
	path := filepath.Join(o.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		o.t.Fatal(err)
	}
	return path
}

// heddle runs a command. If something is typed, it does so at a terminal.
func (o *office) heddle(typed string, args ...string) said {
	o.t.Helper()
	if typed == "" {
		return call(o.t, o.env(), args...)
	}
	return callAtTerminal(o.t, o.env(), typed, args...)
}

func (o *office) want(got said, code int, parts ...string) {
	o.t.Helper()
	for _, part := range append(parts, "") {
		if got.code != code || !strings.Contains(got.out+got.err, part) {
			o.t.Fatalf("exit code %d, want %d and %q in:\n%s%s", got.code, code, part, got.err, got.out)
		}
	}
}

// id joins the run of a file, and returns its id.
func (o *office) id(file string) string {
	return strings.TrimSpace(o.heddle("", "run", file, "--no-wait").out)
}

// table returns some columns of an export, as one text for each row.
func (o *office) table(id string, columns ...string) (rows []string) {
	o.t.Helper()
	got := o.heddle("", "export", id)
	o.want(got, exitDone)
	all, err := csv.NewReader(strings.NewReader(got.out)).ReadAll()
	if err != nil {
		o.t.Fatal(err)
	}
	for _, row := range all[1:] {
		var cells []string
		for _, name := range columns {
			cells = append(cells, row[slices.Index(all[0], name)])
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return rows
}

func (o *office) wantTable(got []string, want ...string) {
	o.t.Helper()
	if !slices.Equal(got, want) {
		o.t.Errorf("the table is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// wantMails takes the mails, and wants one for each of these people at example.com.
func (o *office) wantMails(people ...string) map[string][]string {
	o.t.Helper()
	mails := o.take()
	var got []string
	for to, all := range mails {
		got = append(got, slices.Repeat([]string{strings.TrimSuffix(to, "@example.com")}, len(all))...)
	}
	slices.Sort(got)
	if !slices.Equal(got, people) {
		o.t.Fatalf("mails went to %q, want %q", got, people)
	}
	return mails
}

// opened returns the headers of a mail and its parts by their type, all decoded.
func opened(t *testing.T, raw string) (mail.Header, map[string]string) {
	t.Helper()
	m, err := mail.ReadMessage(strings.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	parts := map[string]string{}
	_, params, _ := mime.ParseMediaType(m.Header.Get("Content-Type"))
	r := multipart.NewReader(m.Body, params["boundary"])
	for p, err := r.NextPart(); err == nil; p, err = r.NextPart() {
		text, _ := io.ReadAll(p)
		kind, _, _ := strings.Cut(p.Header.Get("Content-Type"), ";")
		parts[kind] = strings.ReplaceAll(string(text), "\r\n", "\n")
	}
	m.Header["Subject"][0], _ = new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	return m.Header, parts
}

func TestRunTheExampleCampaign(t *testing.T) {
	t.Parallel()
	o, file := newOffice(t, "--allow-run", examplesFolder), "../../examples/files/spring-news.yaml"
	o.want(call(t, nil, "run", file, "--check"), exitDone, "people.xlsx has 8 rows = 1 left out (1 by except) + 7 jobs", "is valid")
	o.want(o.heddle("", "run", file, "--dry-run"), exitDone,
		"asks: Send the spring newsletter to 7 people?", `"Zoë" <zoe@example.com>`, "$19.90", "[emails.succeeded] sent", "smtp/shop would be created", "nothing was submitted")
	o.wantMails()
	o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitDone, "sending 3 emails")
	o.wantMails("me", "me", "me")

	o.want(o.heddle("maybe\nyes\n", "run", file), exitDone, "Send the spring newsletter to 7 people? [yes/no]", "type yes or no",
		"emails: 8 rows read = 1 left out + 7 succeeded + 0 failed + 0 cancelled + 0 skipped + 0 open")
	mails, id := o.wantMails("ada", "anne", "barbara", "grace", "info", "ken", "team", "zoe"), o.id(file)
	header, parts := opened(t, mails["barbara@example.com"][0])
	if header.Get("Subject") != "Hello Barbara" || header.Get("List-Unsubscribe") != "<https://shop.example.com/leave/t6117>" || !strings.Contains(parts["text/html"], "have $1,250.00 of") {
		t.Errorf("%v\n%v", header, parts)
	}
	if report := strings.ReplaceAll(mails["team@example.com"][0], "=\r\n", ""); !strings.Contains(report, "7 sent, 0 failed. "+o.url+"/workflows/"+id) {
		t.Errorf("the report:\n%s", report)
	}
	o.wantTable(o.table(id, "Email", "First name", "heddle_status", "heddle_attempts")[3:6],
		"info@example.com||succeeded|1", "linus@example.com|Linus|left out|0", "anne@example.com|Anne, Marie|succeeded|1")

	o.want(o.heddle("", "run", file), exitDone, "attached to the existing run", "nothing has changed", "7 succeeded")
	o.wantMails()
}

// The worker may call only this machine, so the test puts its own server in place of the example's hosts.
func TestRunTheExamplePipeline(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var calls []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, fmt.Sprint(r.URL.Path, " ", r.URL.Query().Get("region"), " ", r.Header.Get("Authorization"), " ", string(body)))
		if r.URL.Query().Get("region") == "mars" {
			http.Error(w, "no orders for "+r.Header.Get("Authorization"), http.StatusNotFound)
			return
		}
		w.Header().Set("X-Echo", r.Header.Get("Authorization"))
		fmt.Fprint(w, "id,cents\n1,250\n2,1000\n")
	}))
	defer server.Close()
	example, err := os.ReadFile("../../examples/files/close-day.yaml")
	program, _ := filepath.Abs("../../examples/files/sum-orders")
	secret := filepath.Join(t.TempDir(), "shop")
	if err != nil || os.WriteFile(secret, []byte("s3cr3t-token\n"), 0o600) != nil {
		t.Fatal(err)
	}
	o := newOffice(t, "--allow-exec", "sum-orders="+program, "--secret", "shop="+secret+"@"+server.Listener.Addr().String())
	file := o.write("close-day.yaml", strings.NewReplacer("https://shop.example.com", server.URL, "https://books.example.com", server.URL).Replace(string(example)))

	got := o.heddle("", "run", file, "region=a&b", "-q")
	o.want(got, exitDone)
	o.wantTable(calls, "/orders a&b Bearer s3cr3t-token ", `/days   {"cents":1250}`)
	id := strings.TrimSpace(got.out)
	o.wantTable(o.table(id, "name", "kind", "heddle_status"), "orders|http|succeeded", "sum|exec|succeeded", "book|http|succeeded", "alarm|smtp|skipped")
	if shown := o.heddle("", "show", id+"/orders"); strings.Contains(shown.out, "s3cr3t") || !strings.Contains(shown.out, "Bearer [secret]") {
		t.Errorf("shown:\n%s", shown.out)
	}

	o.want(o.heddle("", "run", file, "region=mars"), exitFailed, "no orders for Bearer [secret]")
	o.wantMails("ops")

	o.want(o.heddle("", "schedule", "apply", "shop", file, "region=us"), exitDone, "close-day created")
	o.want(o.heddle("", "schedule", "apply", "shop", file, "region=us"), exitDone, "nothing changed")
	got = o.heddle("", "schedule", "trigger", "close-day", "-o", "json")
	var fired struct{ WorkflowID string }
	if err := json.Unmarshal([]byte(got.out), &fired); err != nil {
		t.Fatal(got)
	}
	o.client.Want(fired.WorkflowID, "", heddlev1.State_STATE_SUCCEEDED)
	o.wantTable(calls[3:], "/orders us Bearer s3cr3t-token ", `/days   {"cents":1250}`)
}

// campaign returns a file that sends a mail to each row of people.csv, with more keys for that job.
func campaign(once, more string) string {
	return "name: news\nonce: " + once + "\njobs:\n  mails:\n    each: {file: people.csv, id: email}\n    kind: smtp\n" +
		"    args:\n      to: ${row.email}\n      subject: First\n      text: Hello\n" + more
}

func people(names ...string) string {
	return "email\n" + strings.Join(names, "@example.com\n") + "@example.com\n"
}

func TestRunKeepsCellsAsText(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	asked := map[string]string{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked[r.URL.Query().Get("to")] = r.URL.Query().Get("note") + "|" + strings.TrimPrefix(r.URL.Path, "/notes/")
	}))
	defer server.Close()
	secret := filepath.Join(t.TempDir(), "shop")
	if err := os.WriteFile(secret, []byte("s3cr3t"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := newOffice(t, "--secret", "shop="+secret+"@127.0.0.1")
	cells := []string{"${secret.shop}", "<script>", "a\nBcc: thief@example.com", "=1+1"}
	var list bytes.Buffer
	w := csv.NewWriter(&list)
	_ = w.Write([]string{"email", "note"})
	for i, cell := range cells {
		_ = w.Write([]string{fmt.Sprintf("p%d@example.com", i), cell})
	}
	w.Flush()
	o.write("people.csv", list.String())
	file := o.write("cells.yaml", `
name: cells
once: cells
jobs:
  mails:
    each: people.csv
    kind: smtp
    args:
      to: ${row.note} <${row.email}>
      subject: ${row.note}
      text: ${row.note}
      html: <p>${row.note}</p>
      headers:
        X-Note: ${row.note}
  calls:
    each: people.csv
    kind: http
    args:
      url: `+server.URL+`/notes/${row.note}?to=${row.email}&note=${row.note}
      headers:
        Authorization: ${secret.shop}
        X-Note: ${row.note}
`)
	o.want(o.heddle("", "run", file), exitDone)
	mails := o.wantMails("p0", "p1", "p2", "p3")
	for i, cell := range cells {
		to, line := fmt.Sprintf("p%d@example.com", i), strings.ReplaceAll(cell, "\n", " ")
		header, parts := opened(t, mails[to][0])
		named, err := header.AddressList("To")
		if err != nil || len(named) != 1 || named[0].Name != line || header.Get("Subject") != line || header.Get("X-Note") != line || header.Get("Bcc") != "" {
			t.Errorf("%q in the headers: %v, %v", cell, header, err)
		}
		html := "<p>" + strings.NewReplacer("<", "&lt;", ">", "&gt;").Replace(cell) + "</p>"
		if strings.TrimSpace(parts["text/plain"]) != cell || strings.TrimSpace(parts["text/html"]) != html || asked[to] != cell+"|"+cell {
			t.Errorf("%q: the mail has %q, and the URL %q", cell, parts, asked[to])
		}
	}
	id := o.id(file)
	o.wantTable(o.table(id+"/mails", "note"), cells[0], cells[1], cells[2], "'=1+1")
	o.want(o.heddle("", "export", id+"/calls", "-o", "json"), exitDone, `{"email":"p3@example.com","note":"=1+1","heddle_status":"succeeded","heddle_attempts":1,`)
}

func TestRunInStagesAndAddRows(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("ada", "gone", "bob", "silent", "ADA", "a b", "cy"))
	file := o.write("news.yaml", campaign("stages", "    stages: {sizes: [2, 2], pause: ask}\n"))
	o.want(o.heddle("", "run", file), exitUsage, "has 2 bad rows, so nothing was submitted",
		`line 6: the id "ADA@example.com" is also on line 2`, `line 7: to: "a b@example.com" is not a single email address`)

	o.want(o.heddle("", "run", file, "--skip-bad-rows"), exitFailed, "mails/stage-1 has failed, and is blocking",
		"7 rows read = 2 left out + 1 succeeded + 1 failed + 0 cancelled + 0 skipped + 3 open", "    gone@example.com: mail server")
	o.wantMails("ada")
	id := o.id(file)
	o.want(o.heddle("", "dismiss", id+"/mails/stage-1/gone@example.com"), exitDone)
	o.want(o.heddle("yes\n", "run", file), exitFailed, "Stage 1 of mails has succeeded. Continue with 2 more rows?",
		"2 succeeded + 1 dismissed + 1 failed + 0 cancelled + 0 skipped + 1 open", "  1 may have been delivered:\n    silent@example.com")
	o.wantMails("bob", "silent")
	o.want(o.heddle("", "give-up", id+"/mails/stage-2"), exitDone)

	// The new rows get the first run's letter. The bad rows of the first run need no second --skip-bad-rows.
	o.write("people.csv", people("dan", "Bob", "ada", "gone", "silent", "a b", "cy", "eve"))
	o.write("news.yaml", strings.Replace(campaign("stages", ""), "First", "Second", 1))
	o.want(o.heddle("", "run", file), exitFailed, "people.csv has 2 new IDs (", "); use --add-rows")
	o.want(o.heddle("yes\n", "run", file, "--add-rows"), exitFailed, "Add 2 new rows to mails?",
		"9 rows read = 2 left out + 4 succeeded + 1 dismissed + 1 failed + 0 cancelled + 1 skipped + 0 open")
	if header, _ := opened(t, o.wantMails("dan", "eve")["eve@example.com"][0]); header.Get("Subject") != "First" {
		t.Errorf("an added row has the subject %q", header.Get("Subject"))
	}
	o.want(o.heddle("", "run", file, "--add-rows"), exitFailed, "there is no row to add")
	o.wantMails()
	o.wantTable(o.table(id, "email", "heddle_status", "heddle_doubt"),
		"ada@example.com|succeeded|", "gone@example.com|dismissed|", "bob@example.com|succeeded|", "silent@example.com|failed|may have been delivered",
		"ADA@example.com|left out|", "a b@example.com|left out|", "cy@example.com|skipped|", "dan@example.com|succeeded|", "eve@example.com|succeeded|")

	// A rejected question sends nothing, and a limit that differs stops the run.
	o.write("news.yaml", campaign("rejected", "    after: ok\n  ok: {ask: 'Send?'}\nlimits: {smtp/a: {rate: 5/1s}}\n"))
	o.want(o.heddle("no\n", "run", file, "--skip-bad-rows"), exitFailed, "0 succeeded + 0 failed + 0 cancelled + 7 skipped", "ok: rejected")
	o.want(o.heddle("", "run", file, "--add-rows"), exitUsage, "mails was skipped, so no rows can be added")
	o.write("news.yaml", campaign("other", "limits: {smtp/a: {running: 2}}\n"))
	o.want(o.heddle("", "run", file, "--skip-bad-rows"), exitRefused, "heddle limit set smtp/a --running 2 --rate ''")
	o.want(o.heddle("no\n", "run", file, "--skip-bad-rows"), exitRefused, "as in the file?", "heddle limit set smtp/a")
	o.write("news.yaml", campaign("other", "    after: ok\n  ok: {ask: 'Send?'}\nlimits: {smtp/a: {running: 2}}\n"))
	o.want(o.heddle("yes\nno\n", "run", file, "--skip-bad-rows"), exitFailed, "changed the limit smtp/a", "ok: rejected")
	o.wantMails()
}
