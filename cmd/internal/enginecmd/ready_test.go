package enginecmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/porttest"
)

func TestReady(t *testing.T) {
	at := func(start func(http.Handler) *httptest.Server, status int, text string) string {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, text, status) })
		s := start(mux)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	well := at(httptest.NewServer, 200, "ready")
	for name, c := range map[string]struct {
		listen, cert string
		code         int
		says         string
	}{
		"ready":          {listen: well, says: "ready\n"},
		"all interfaces": {listen: strings.TrimPrefix(well, "127.0.0.1"), says: "ready\n"},
		"all of IPv6":    {listen: strings.Replace(well, "127.0.0.1", "[::]", 1), says: "ready\n"},
		"TLS":            {listen: at(httptest.NewTLSServer, 200, "ready"), cert: "engine.pem", says: "ready\n"},
		"not ready":      {listen: at(httptest.NewServer, 503, "no leader dispatches"), code: 1, says: "no leader dispatches"},
		"not there":      {listen: porttest.Addrs(t, 1)[0], code: 1, says: "is not responding"},
		"no port":        {listen: "7400", code: 1, says: `"7400" is not an address`},
	} {
		var out strings.Builder
		env := map[string]string{"HEDDLE_LISTEN": c.listen, "HEDDLE_TLS_CERT": c.cert}
		cmd := Command{Name: "engine", Env: func(name string) string { return env[name] }, Stdout: &out, Stderr: &out}
		if code := cmd.Run(t.Context(), []string{"ready"}); code != c.code || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: exit code %d and %q, want %d and %q", name, code, out.String(), c.code, c.says)
		}
	}
}
