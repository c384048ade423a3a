package dial

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// An engine may die at any point of its answer.
func TestBrokenConnectionIsNoAnswer(t *testing.T) {
	const header = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n"
	for _, sent := range []string{"", header[:20], header, header + `{"workflow":`} {
		for _, reset := range []bool{false, true} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				conn, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				io.WriteString(conn, sent)
				if reset {
					conn.(*net.TCPConn).SetLinger(0)
				}
				conn.Close()
			}))
			target := Target{Addrs: []string{server.URL}}
			e, err := target.Open()
			if err != nil {
				t.Fatal(err)
			}
			_, err = e.Workflows.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{}))
			if said := target.Explain(err); !NoAnswer(said) || !strings.HasPrefix(said.Error(), server.URL+": ") {
				t.Errorf("after %q, reset %v: %v", sent, reset, err)
			}
			server.Close()
		}
	}
}

func TestMayHaveArrived(t *testing.T) {
	serve := func(start func(http.Handler) *httptest.Server, handle http.HandlerFunc) string {
		server := start(handle)
		t.Cleanup(server.Close)
		return server.URL
	}
	addrs := map[string]struct {
		addr string
		want bool
	}{
		"dropped connection":  {serve(httptest.NewServer, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), true},
		"bad gateway":         {serve(httptest.NewServer, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }), true},
		"refused connection":  {"http://127.0.0.1:1", false},
		"wrong path":          {serve(httptest.NewServer, http.NotFound), false},
		"unknown certificate": {serve(httptest.NewTLSServer, http.NotFound), false},
		"no TLS":              {strings.Replace(serve(httptest.NewServer, http.NotFound), "http:", "https:", 1), false},
		"redirect":            {serve(httptest.NewServer, http.RedirectHandler("/other", http.StatusFound).ServeHTTP), false},
	}
	for name, c := range addrs {
		e, err := Target{Addrs: []string{c.addr}}.Open()
		if err != nil {
			t.Fatal(err)
		}
		_, err = e.Cluster.Status(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		if err == nil || MayHaveArrived(err) != c.want {
			t.Errorf("%s: MayHaveArrived(%v) is not %t", name, err, c.want)
		}
	}
}
