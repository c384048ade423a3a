package search

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A line of the page means the same once a shell has made words of it.
func TestCasesOfThePage(t *testing.T) {
	text, err := os.ReadFile("testdata/cases.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Now   time.Time
		Cases []struct {
			Line, Error string
			Filter      json.RawMessage
		}
	}
	if err := json.Unmarshal(text, &file); err != nil || len(file.Cases) == 0 {
		t.Fatal(err)
	}
	for _, c := range file.Cases {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' heddle `+c.Line).Output()
		if err != nil {
			t.Fatal(err)
		}
		got, err := Read(strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")[1:], file.Now)
		if c.Error != "" {
			if err == nil || !strings.HasPrefix(err.Error(), c.Error) {
				t.Errorf("%s: %v, want %s", c.Line, err, c.Error)
			}
			continue
		}
		var want heddlev1.JobFilter
		if err := protojson.Unmarshal(c.Filter, &want); err != nil {
			t.Fatal(err)
		}
		if err != nil || !proto.Equal(got, &want) {
			t.Errorf("%s: %v, %v; want %s", c.Line, got, err, c.Filter)
		}
	}
}
