package dial

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// echo answers with what it was asked, below a path.
type echo struct {
	heddlev1connect.UnimplementedClusterServiceHandler
}

func (echo) Transfer(_ context.Context, req *connect.Request[heddlev1.ClusterServiceTransferRequest]) (*connect.Response[heddlev1.ClusterServiceTransferResponse], error) {
	return connect.NewResponse(&heddlev1.ClusterServiceTransferResponse{Leader: req.Msg.GetTo() + " " + req.Header().Get("Authorization")}), nil
}

func TestFirstReached(t *testing.T) {
	_, handler := heddlev1connect.NewClusterServiceHandler(echo{})
	server := httptest.NewServer(http.StripPrefix("/jobs", handler))
	defer server.Close()
	var log bytes.Buffer
	target := Target{Addrs: []string{"http://127.0.0.1:1/", "http://127.0.0.1:2/else", server.URL + "/jobs/"}, Token: "secret", Verbose: &log}
	e, err := target.Open()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		res, err := e.Cluster.Transfer(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: "b"}))
		if err != nil || res.Msg.GetLeader() != "b Bearer secret" {
			t.Fatalf("%v, %v", res, target.Explain(err))
		}
	}
	if !regexp.MustCompile(`^(ClusterService/Transfer: ok after \d+m?s\n){2}$`).Match(log.Bytes()) {
		t.Errorf("tells %q", &log)
	}

	nobody := Target{Addrs: target.Addrs[:2]}
	e, err = nobody.Open()
	if err != nil {
		t.Fatal(err)
	}
	_, err = e.Cluster.Status(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
	err = nobody.Explain(err)
	if !NoAnswer(err) || !strings.HasPrefix(err.Error(), "http://127.0.0.1:1/, http://127.0.0.1:2/else: connection refused; check") {
		t.Errorf("nobody there: %v", err)
	}
}

func TestAnUnreadyEngineIsTheLastResort(t *testing.T) {
	_, handler := heddlev1connect.NewClusterServiceHandler(echo{})
	running := httptest.NewServer(handler)
	defer running.Close()
	stopped := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the engine is not running", http.StatusServiceUnavailable)
	}))
	defer stopped.Close()
	for name, readiness := range map[string]http.HandlerFunc{
		"frozen":           func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"without Postgres": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
	} {
		for other, want := range map[string]int32{running.URL: 0, stopped.URL: 1} {
			var calls atomic.Int32
			unready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/readyz" {
					readiness(w, r)
					return
				}
				calls.Add(1)
				handler.ServeHTTP(w, r)
			}))
			t.Cleanup(unready.Close)
			e, err := Target{Addrs: []string{unready.URL, other}}.Open()
			if err != nil {
				t.Fatal(err)
			}
			res, err := e.Cluster.Transfer(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: "b"}))
			if err != nil || res.Msg.GetLeader() != "b " || calls.Load() != want {
				t.Errorf("%s: got %v, %v, and the engine got %d calls instead of %d", name, res, err, calls.Load(), want)
			}
		}
	}
}

func TestAnUnreadyEngineIsPreferredToAFrozenOne(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(heddlev1connect.NewClusterServiceHandler(echo{}))
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	unready := httptest.NewServer(mux)
	defer unready.Close()
	frozen := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			<-r.Context().Done()
		}
	}))
	defer frozen.Close()
	e, err := Target{Addrs: []string{unready.URL, frozen.URL}}.Open()
	if err != nil {
		t.Fatal(err)
	}
	res, err := e.Cluster.Transfer(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: "b"}))
	if err != nil || res.Msg.GetLeader() != "b " {
		t.Errorf("got %v, %v; want the response of the unready engine", res, err)
	}
}
