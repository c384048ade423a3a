package enginecmd

import (
	"encoding/json"
	"testing"
)

// The demo is a graph of the promised size, and its text is not larger than a
// page should load.
func TestDemo(t *testing.T) {
	text, err := demo()
	if err != nil || len(text) > 100_000 {
		t.Fatalf("%d bytes, %v", len(text), err)
	}
	var request struct {
		Submissions []struct {
			Graph struct{ Nodes []map[string]any }
		}
	}
	if err := json.Unmarshal(text, &request); err != nil {
		t.Fatal(err)
	}
	batches := 0
	nodes := request.Submissions[0].Graph.Nodes
	for _, n := range nodes {
		if n["batch"] != nil {
			batches++
		}
	}
	if jobs := len(nodes) - batches; jobs < 150 || jobs > 300 || batches < 5 {
		t.Errorf("%d jobs, %d batches", jobs, batches)
	}
}
