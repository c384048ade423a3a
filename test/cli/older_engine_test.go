package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

func TestARetryBesideAnOlderEngineWarnsAboutTheOrder(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("night")
	wf.AddAll(slices.Values(s.parts(2)))
	id := s.runToEnd(wf)

	mux := http.NewServeMux()
	mux.Handle("/", proxytest.New(s.url))
	mux.HandleFunc(heddlev1connect.ClusterServiceStatusProcedure, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"members": [{"id": "old", "version": "v0.7.0"}]}`)
	})
	mixed := httptest.NewServer(mux)
	t.Cleanup(mixed.Close)

	const warning = "retried jobs do not wait for each other"
	s.want(s.line("-e "+mixed.URL+" show "+id), exitDone, " --dry-run\n")
	s.want(s.line("-e "+mixed.URL+" retry --dry-run "+id), exitDone, warning)
	wantNone(t, s.line("retry --dry-run "+id), warning)
}
