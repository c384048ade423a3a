package profiles

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

func TestAnswers(t *testing.T) {
	const gzipped = "\x1f\x8b"
	for _, c := range []struct {
		path   string
		status int
		has    string
	}{
		{"", http.StatusOK, `href="goroutine?debug=1"`},
		{"heap?gc=1", http.StatusOK, gzipped},
		{"goroutine?debug=2", http.StatusOK, "TestAnswers"},
		{"profile?seconds=0.01", http.StatusOK, gzipped},
		{"trace?seconds=0.01", http.StatusOK, " trace\x00"},
		{fmt.Sprintf("symbol?%#x", reflect.ValueOf(Handler).Pointer()), http.StatusOK, "profiles.Handler"},
		{"profile?seconds=NaN", http.StatusBadRequest, `seconds: "NaN" is not a number`},
		{"heap?seconds=5", http.StatusBadRequest, "-base"},
		{"cmdline", http.StatusNotFound, `"cmdline" is not a profile`},
	} {
		w := httptest.NewRecorder()
		Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/"+c.path, nil))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.has) {
			t.Errorf("%s: %d %.200q", c.path, w.Code, w.Body)
		}
	}
}

func TestGoToolPprof(t *testing.T) {
	rounds.Long(t) // the tool is built when it is first used
	s := httptest.NewServer(Handler())
	defer s.Close()
	t.Setenv("PPROF_TMPDIR", t.TempDir())
	for path, want := range map[string]string{"profile?seconds=1": "Type: cpu", "heap": "Type: inuse_space", "goroutine": "profiles.snapshot"} {
		out, err := exec.CommandContext(t.Context(), "go", "tool", "pprof", "-top", s.URL+"/debug/pprof/"+path).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", path, err, out)
		}
	}
}
