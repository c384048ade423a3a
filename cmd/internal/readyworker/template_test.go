package readyworker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestWorkflowFilesKnowAllArguments(t *testing.T) {
	for kind, args := range map[string]any{"http": request{}, "smtp": email.Message{}, "exec": command{}} {
		var names []string
		for field := range reflect.TypeOf(args).Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		if !slices.Equal(names, workfile.Arguments(kind)) {
			t.Errorf("%s takes %v, but files allow %v", kind, names, workfile.Arguments(kind))
		}
	}
}

// A worker without templates is this handler alone.
func TestAHandlerByItselfRefusesATemplate(t *testing.T) {
	handler := strictly(1<<20, func(context.Context, email.Message) (sent, error) {
		t.Error("the mail was sent")
		return sent{}, nil
	})
	for _, template := range []string{`"mails/template"`, `{"args":{"to":["a@example.com"],"text":"${run.id}"}}`} {
		if _, err := handler(t.Context(), placeholder.JSON(placeholder.Call{Template: []byte(template)})); !heddle.IsNoRetry(err) {
			t.Errorf("%s: %v", template, err)
		}
	}
}

func TestASecretGoesOnlyToItsHostOrProgram(t *testing.T) {
	const value = "s3cr3t/to ken&more"
	var reached atomic.Int32
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		reached.Add(1)
		if strings.Contains(fmt.Sprint(r.URL, r.Header, string(body)), "s3cr3t") {
			t.Errorf("the other server got %v %v %s", r.URL, r.Header, body)
		}
	}))
	defer other.Close()
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
		case "/long": // the excerpt ends inside the secret
			http.Error(w, strings.Repeat("x", 190)+r.Header.Get("Token"), http.StatusForbidden)
		default:
			fmt.Fprint(w, r.URL.RawQuery, " ", r.Header.Get("Token"))
		}
	}))
	defer own.Close()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(value+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startEngine(t)
	defer startWorker(t, c, "--allow-exec", "cat=/bin/cat,also=/bin/cat", "--secret", "web="+file+"@"+own.Listener.Addr().String()+",tool="+file+"@cat").end()
	for _, job := range []struct{ kind, args, want string }{
		{"http", `{"url":"OWN/?t=${secret.web}","headers":{"Token":"${secret.web}"}}`, `"body":"t=[secret] [secret]"`},
		{"http", `{"url":"OWN/long","headers":{"Token":"${secret.web}"}}`, "xx[secret]…"},
		{"http", `{"url":"OTHER/","headers":{"Token":"${secret.web}"}}`, "the secret web may be sent only to"},
		{"http", `{"url":"OWN/","headers":{"Host":"elsewhere","Token":"${secret.web}"}}`, "not to elsewhere"},
		{"http", `{"url":"OWN/moved","body":"${secret.web}"}`, "the secret web may be sent only to"},
		{"http", `{"url":"OWN/moved","headers":{"Token":"${secret.web}"}}`, `"status":200`},
		{"http", `{"url":"OWN/","body":"${secret.tool}"}`, "the secret tool may be sent only to cat"},
		{"http", `{"url":"OWN/","body":"${secret.none}"}`, "start it with --secret none=FILE@HOST"},
		{"exec", `{"program":"cat","stdin":"is ${secret.tool}"}`, `"stdout":"is [secret]"`},
		{"exec", `{"program":"also","stdin":"${secret.tool}"}`, "the secret tool may be sent only to cat"},
		{"exec", `{"program":"cat","stdin":"${secret.web}"}`, "the secret web may be sent only to"},
	} {
		args, _ := json.Marshal(`{"template":{"args":` + strings.NewReplacer("OWN", own.URL, "OTHER", other.URL).Replace(job.args) + `}}`)
		id := c.submit(fmt.Sprintf(`{"job": {"kind": %q, "argsJson": %s}}`, job.kind, args))
		var end struct{ Error, ResultJSON string }
		c.call(&end, "WorkflowService/Wait", `{"workflowId": %q}`, id)
		if got := end.Error + end.ResultJSON; !strings.Contains(got, job.want) || strings.Contains(got, "s3cr3t") {
			t.Errorf("%s: %s, want %s", job.args, got, job.want)
		}
	}
	if n := reached.Load(); n != 1 {
		t.Errorf("the other server got %d calls, want the one without its header", n)
	}
	for flag, want := range map[string]string{
		"shop=" + file:                      "not given as name=FILE@host",
		"shop=" + file + "x@a":              "no such file",
		"shop=" + file + "@https://a.b/":    "is not a host",
		"a=" + file + "@x,a=" + file + "@y": "given twice",
	} {
		if err := new(secretFiles).add(flag); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--secret %s: %v, want %s", flag, err, want)
		}
	}
}

func TestFewTemplatesAreKept(t *testing.T) {
	f := newFiller(nil, config{})
	for i := range 3 * templatesKept {
		f.templates.get(templateKey{workflow: fmt.Sprint(i)}, func() *keptTemplate { return nil })
	}
	if len(f.templates.values) != templatesKept {
		t.Errorf("%d are kept", len(f.templates.values))
	}
}

func TestAStoredTemplateKeepsItsBody(t *testing.T) {
	const args = `"args":{"headers":{"Content-Type":"text/xml"},"body":"<a>${row.a}</a>"}`
	for template, want := range map[string]string{"{" + args + "}": "<a><b/></a>", `{"escapes_cells":true,` + args + "}": "<a>&lt;b/&gt;</a>"} {
		form, err := readForm(t.Context(), nil, "http", placeholder.Call{}, []byte(template))
		if err != nil {
			t.Fatal(err)
		}
		filled, err := form.args.Fill(form.Preview(map[string]string{"a": "<b/>"}))
		if err != nil || !strings.Contains(string(filled), want) {
			t.Errorf("%s: %s, %v; want %s", template, filled, err, want)
		}
	}
}
