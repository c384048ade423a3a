package api

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// What a worker tells one node, all nodes show, also to pages of other sites. These get each
// header once, whoever answers.
func TestProgressAtAnyNode(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	for id, c := range r.Configs {
		c.AllowOrigins = []string{"*"}
		r.Configs[id] = c
	}
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	r.AwaitMembers("a", "b", "c")
	c := r.Dial("a")
	id := c.Put(Lone("load", "{}", nil))[0]
	workflow := uuid.MustParse(id)
	for i, node := range []string{"a", "b", "c"} {
		// The leader keeps this in memory, so the others have to ask it.
		if _, err := r.Dial(node).Tell(t.Context(), connect.NewRequest(&heddlev1.TellRequest{News: []*heddlev1.JobNews{{
			Lease: &heddlev1.HeldLease{WorkflowId: workflow[:], Node: 1, Lease: 7}, Progress: &heddlev1.JobProgress{Done: int64(i + 1), Total: 9},
		}}})); err != nil {
			t.Fatal(err)
		}
	}
	token := MustCallJSON(t, r.URL("b"), "ProgressService/CreateToken", `{"workflowId": "`+id+`"}`)["token"].(string)
	for _, node := range []string{"a", "b", "c"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.URL(node)+"/heddle.v1.ProgressService/Get", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/json"}, "Origin": {"https://shop.example"}, "Authorization": {"Bearer " + token}}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(res.Body)
		res.Body.Close()
		if origins := fmt.Sprint(res.Header["Access-Control-Allow-Origin"]); err != nil || origins != "[https://shop.example]" || !strings.Contains(string(text), `"done":"3"`) {
			t.Errorf("%s: %s %s %s %v", node, res.Status, origins, text, err)
		}
	}
}

// Workers learn which workflows somebody follows.
func TestFollowedJobs(t *testing.T) {
	t.Parallel()
	e, c := harness.NewEngine(t, nil)
	ids := c.Put(Lone("load", "{}", nil), Lone("load", "{}", nil))
	tell := func() (followed []string) {
		var news []*heddlev1.JobNews
		for _, id := range ids {
			workflow := uuid.MustParse(id)
			news = append(news, &heddlev1.JobNews{Lease: &heddlev1.HeldLease{WorkflowId: workflow[:], Node: 1, Lease: 7}, Progress: &heddlev1.JobProgress{Done: 1}})
		}
		res, err := c.Tell(t.Context(), connect.NewRequest(&heddlev1.TellRequest{News: news}))
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range res.Msg.GetFollowed() {
			followed = append(followed, uuid.UUID(id).String())
		}
		return followed
	}
	if got := tell(); len(got) != 0 {
		t.Errorf("followed before anybody does: %v", got)
	}
	MustCallJSON(t, "http://"+e.Addr(), "ProgressService/Logs", `{"workflowId": "`+ids[1]+`"}`)
	if got := tell(); len(got) != 1 || got[0] != ids[1] {
		t.Errorf("followed: %v, want %s", got, ids[1])
	}
}
