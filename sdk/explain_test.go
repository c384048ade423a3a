package heddle

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// slowJobList uses up its time budget before it finds the first job.
type slowJobList struct {
	heddlev1connect.UnimplementedJobServiceHandler
}

func (slowJobList) List(_ context.Context, req *connect.Request[heddlev1.JobServiceListRequest]) (*connect.Response[heddlev1.JobServiceListResponse], error) {
	if req.Msg.GetPageToken() == "" {
		return connect.NewResponse(&heddlev1.JobServiceListResponse{NextPageToken: "second page"}), nil
	}
	return connect.NewResponse(&heddlev1.JobServiceListResponse{Jobs: []*heddlev1.Job{{Id: "run/2"}}}), nil
}

func TestExplainReadsPastAnEmptyPage(t *testing.T) {
	_, handler := heddlev1connect.NewJobServiceHandler(slowJobList{})
	srv := httptest.NewUnstartedServer(handler)
	srv.Config.Protocols = new(http.Protocols)
	srv.Config.Protocols.SetUnencryptedHTTP2(true)
	srv.Start()
	defer srv.Close()
	c, err := NewClient(ClientConfig{Addrs: []string{srv.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ids, err := c.jobsToExplain(t.Context(), &heddlev1.Workflow{Id: "run", Nodes: 2, Jobs: &heddlev1.Counts{Available: 1}}, "")
	if err != nil || !slices.Equal(ids, []string{"run/2"}) {
		t.Errorf("the jobs to explain are %q, and the error is %v", ids, err)
	}
}
