package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// shelf keeps parts in memory.
type shelf struct {
	mu    sync.Mutex
	kept  map[[16]byte]map[int][]byte
	err   error
	holey bool // says that all parts are there when they are not
}

func (s *shelf) KeepPart(_ context.Context, request [16]byte, part int, body []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kept[request] == nil {
		s.kept[request] = make(map[int][]byte)
	}
	s.kept[request][part] = body
	return s.err
}

func (s *shelf) CountParts(_ context.Context, request [16]byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holey {
		return 2, s.err
	}
	return len(s.kept[request]), s.err
}

func (s *shelf) Part(_ context.Context, request [16]byte, part int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept[request][part], s.err
}

func (s *shelf) DropParts(_ context.Context, request [16]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.kept, request)
	return s.err
}

// part sends a part of a call, and gives what comes back.
func part(t *testing.T, url, place, body string, last bool) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/heddle.v1.WorkflowService/Submit", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", header.PartType)
	req.Header.Set(header.PartOf, "application/json")
	req.Header.Set(header.Part, place)
	if last {
		req.Header.Set(header.PartLast, "1")
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s%s", res.StatusCode, res.Header.Get(header.Part), answer)
}

func TestRequestInParts(t *testing.T) {
	defer http.DefaultClient.CloseIdleConnections()
	const id = "1b4e28ba-2fa1-11d2-883f-0016d3cca427"
	f, s := &fake{}, &shelf{kept: make(map[[16]byte]map[int][]byte)}
	var got []model.Submission
	f.submit = func(subs []model.Submission) []model.Submitted {
		got = append(got, subs...)
		return []model.Submitted{{ID: subs[0].ID, Created: true}}
	}
	role := access.Operator
	url := serve(t, f, func(c *Config, d *Deps) {
		d.Parts = s
		c.Gate = access.NewGate(access.Config{Authorize: func(*http.Request) (string, access.Role, error) { return "ada", role, nil }})
	}).URL
	want := func(what, got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}

	want("first", part(t, url, id+"/0", `{"submissions":[{"id":"`+textID+`","jo`, false), "204 "+id+"/0")
	want("second", part(t, url, id+"/1", `b":{"kind":`, false), "204 "+id+"/1")
	want("second again", part(t, url, id+"/1", `b":{"kind":`, false), "204 "+id+"/1")
	want("last", part(t, url, id+"/2", `"k"}}]}`, true), `200 {"results":[{"id":"`+textID)
	if len(got) != 1 || got[0].ID != theID || len(s.kept) != 0 {
		t.Errorf("submitted %+v, kept %v", got, s.kept)
	}

	want("missing", part(t, url, id+"/2", `"k"}}]}`, true), "parts of this request are missing")
	want("first of another", part(t, url, id+"/0", `{"submissions":[{"job":{"kind":`, false), "204")
	role = access.Submitter
	want("a submitter completes it", part(t, url, id+"/1", `"k"}}]}`, true), "parts of this request are missing")
	role = access.Operator
	s.holey = true
	want("missing in the middle", part(t, url, id+"/2", `"k"}}]}`, true), "parts of this request are missing")
	want("no place", part(t, url, id, `{`, false), `400 {"code":"invalid_argument"`)
	want("no id", part(t, url, "x/0", `{`, false), `400 {"code":"invalid_argument"`)
	want("too many", part(t, url, id+"/100000", `{`, false), `400 {"code":"invalid_argument"`)
	want("too large", part(t, url, id+"/0", strings.Repeat(" ", DefaultConfig().MaxRequest+1), false), "resource_exhausted")
	s.err = ErrUnavailable
	want("no database", part(t, url, id+"/0", `{`, false), `503 {"code":"unavailable"`)
	s.err = errors.New("a secret")
	want("another error", part(t, url, id+"/0", `{`, false), `500 {"code":"internal","message":"internal error`)
	s.err, role, s.kept = nil, access.Viewer, make(map[[16]byte]map[int][]byte)
	want("a viewer", part(t, url, id+"/0", `{`, false), "permission_denied")
	if len(got) != 1 || len(s.kept) != 0 {
		t.Errorf("submitted %+v, kept %v", got, s.kept)
	}
}
