package admin

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/uid"
)

// mishap is what happens to one request of the page.
type mishap int

const (
	noMishap mishap = iota
	refusedRequest
	lostResponse
	overtakenRequest // another operator has done the same a moment earlier
)

// mishapProxy is a proxy between the admin page and an engine. It injects a fault into the next request for one method.
type mishapProxy struct {
	url    string
	method string

	mu   sync.Mutex
	next mishap
}

// idOfRequest finds the IDs by which the engine recognizes a duplicate.
var idOfRequest = map[string]*regexp.Regexp{
	"OperationService/Start":  regexp.MustCompile(`("id":")[^"]+`),
	"ScheduleService/Trigger": regexp.MustCompile(`("workflowId":")[^"]+`),
	"WorkflowService/Retry":   regexp.MustCompile(`("requestId":")[^"]+`),
	"WorkflowService/Rerun":   regexp.MustCompile(`("requestId":")[^"]+`),
	"JobService/RetryWith":    regexp.MustCompile(`("requestId":")[^"]+`),
}

func newMishapProxy(t *testing.T, s *site, method string, afterOvertaking func()) *mishapProxy {
	t.Helper()
	target, err := url.Parse(s.url)
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{ // the browser is a local caller, so this adds no X-Forwarded-For
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host
		},
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	proxy := &mishapProxy{method: method}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mishap, body := proxy.take(r)
		switch mishap {
		case refusedRequest:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"code": "failed_precondition", "message": "signal node %s/1: refused: not today"}`, uid.New())
			return
		case lostResponse:
			enginetest.MustCallJSON(t, s.url, method, body)
			http.Error(w, "Bad Gateway", http.StatusBadGateway)
			return
		case overtakenRequest:
			if id := idOfRequest[method]; id != nil {
				body = id.ReplaceAllString(body, "${1}"+uid.New().String())
			}
			enginetest.MustCallJSON(t, s.url, method, body)
			afterOvertaking()
		case noMishap:
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	proxy.url = server.URL
	return proxy
}

func (proxy *mishapProxy) arm(m mishap) {
	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	proxy.next = m
}

// take returns the mishap of a request, and the request's body if there is one.
func (proxy *mishapProxy) take(r *http.Request) (m mishap, body string) {
	if r.URL.Path != "/heddle.v1."+proxy.method {
		return noMishap, ""
	}
	content, _ := io.ReadAll(r.Body) // the engine rejects a request that is cut off
	r.Body = io.NopCloser(bytes.NewReader(content))
	if bytes.Contains(content, []byte(`"dryRun"`)) {
		return noMishap, ""
	}
	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	m, proxy.next = proxy.next, noMishap
	return m, string(content)
}

const greenToast = `document.querySelector(".toast.done")`

// The cases of actions that apply only in part are in partial_test.go.
func TestEveryActionReportsWhatTheEngineDid(t *testing.T) {
	t.Parallel()
	for _, method := range changesOfThePage(t) {
		action, isListed := pageActions[method]
		if !isListed {
			t.Errorf("the page calls %s, which needs an entry in pageActions", method)
			continue
		}
		t.Run(method+"/refused, then lost", func(t *testing.T) {
			t.Parallel()
			s, perform := action.prepare(t)
			proxy := newMishapProxy(t, s, method, nil)
			p := newTab(t, proxy.url, wide)
			proxy.arm(refusedRequest)
			perform(p)
			p.sees("Nothing was changed: not today")
			p.until(greenToast + " === null")

			proxy.arm(lostResponse)
			perform(p)
			if action.resent == "" {
				p.sees("The request may have taken effect")
				p.until(greenToast + " === null")
				return
			}
			p.until(fmt.Sprintf(`%s?.innerText.includes(%q)`, greenToast, action.resent))
			if n := s.count(action.timesDone); n != 1 {
				t.Errorf("the work was done %d times", n)
			}
		})
		t.Run(method+"/too late", func(t *testing.T) {
			t.Parallel()
			s, perform := action.prepare(t)
			proxy := newMishapProxy(t, s, method, s.awaitOperations)
			proxy.arm(overtakenRequest)
			p := newTab(t, proxy.url, wide)
			perform(p)
			p.until(fmt.Sprintf(`[...document.querySelectorAll(".toast, .notice, p[role=status]")].some((e) => e.innerText.toLowerCase().includes(%q))`,
				strings.ToLower(action.tooLate+action.stillTrue)))
			if action.tooLate != "" {
				p.until(greenToast + " === null")
			}
		})
	}
}

// changesOfThePage returns the methods that change something, and that the page's source names.
func changesOfThePage(t *testing.T) (methods []string) {
	t.Helper()
	var source strings.Builder
	folder := os.DirFS("../../engine/admin/ui/src")
	err := fs.WalkDir(folder, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(path, ".test.ts") {
			return err
		}
		text, err := fs.ReadFile(folder, path)
		source.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for path := range api.AuditedChanges() {
		method := strings.TrimPrefix(path, "/heddle.v1.")
		if idOfRequest[method] != nil && strings.Contains(source.String(), `call("`+method+`"`) {
			t.Errorf("the page calls %s without an ID; use callWithId", method)
		}
		if strings.Contains(source.String(), `("`+method+`"`) {
			methods = append(methods, method)
		}
	}
	if len(methods) < len(pageActions) {
		t.Errorf("pageActions has %d entries, but the page calls only %q", len(pageActions), methods)
	}
	return methods
}
