package smoke

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The engine serves the admin page for a run, and the cards and edges that its graph view draws.
func TestGraphView(t *testing.T) {
	t.Parallel()
	addr := startEngine(t)
	run := runSumOfSquares(t, newClient(t, addr))

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/workflows/"+run.ID(), nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "text/html")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if page, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(page), "<script") {
		t.Errorf("the admin page has the status %s; error: %v\n%s", response.Status, err, page)
	}

	graph, err := enginetest.Dial(t, addr).Graph(t.Context(), connect.NewRequest(&heddlev1.GraphRequest{WorkflowId: run.ID()}))
	if err != nil {
		t.Fatal(err)
	}
	var drawn []string
	labels := map[int32]string{}
	for _, card := range graph.Msg.GetCards() {
		labels[card.GetGroup()] = card.GetLabel()
		counts := card.GetCounts()
		drawn = append(drawn, fmt.Sprintf("%s: %d succeeded, %d failed, %d skipped", card.GetLabel(), counts.GetSucceeded(), counts.GetFailed(), counts.GetSkipped()))
	}
	for _, edge := range graph.Msg.GetEdges() {
		drawn = append(drawn, fmt.Sprintf("%s -> %s if %v", labels[edge.GetFrom()], labels[edge.GetTo()], heddle.Outcome(edge.GetOn())))
	}
	slices.Sort(drawn)
	want := []string{
		"alert: 0 succeeded, 0 failed, 1 skipped",
		"square: 9 succeeded, 1 failed, 0 skipped",
		"squares -> alert if failed",
		"squares -> total if succeeded",
		"squares: 9 succeeded, 1 failed, 0 skipped",
		"total: 1 succeeded, 0 failed, 0 skipped",
	}
	if !slices.Equal(drawn, want) {
		t.Errorf("the graph is\n%s\nwant\n%s", strings.Join(drawn, "\n"), strings.Join(want, "\n"))
	}
}
