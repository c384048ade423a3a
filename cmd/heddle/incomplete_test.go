package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestAnIncompletePlanNeverSkipsTheQuestion(t *testing.T) {
	t.Parallel()
	named := []snapshot{{node: node{"01a2819e-d8ec-7000-8000-000000000001", 1}}}
	for name, pl := range map[string]*changePlan{
		"a large command":      {named: named, enginePlans: []*heddlev1.Plan{{More: true}}},
		"a large operation":    {usesOperations: true, counted: &heddlev1.OperationServiceCountResponse{More: true}},
		"a slow operation":     {usesOperations: true, counted: &heddlev1.OperationServiceCountResponse{Incomplete: true}},
		"rows beyond a search": {named: named, enginePlans: []*heddlev1.Plan{{}}, isUnchecked: true},
	} {
		for _, action := range []heddlev1.Action{heddlev1.Action_ACTION_RETRY, heddlev1.Action_ACTION_RETRY_FROM, heddlev1.Action_ACTION_DISMISS} {
			for _, canAsk := range []bool{true, false} {
				c := change{p: &program{in: strings.NewReader("n\n"), stderr: io.Discard, canAsk: canAsk}, action: action, verb: "change"}
				if err := c.warnOfSideEffects(context.Background(), pl); (err != nil) != canAsk {
					t.Errorf("%s, %v, on a terminal: %t: the error is %v", name, action, canAsk, err)
				}
			}
		}
	}
}

func TestTheDoubleSendWarningReadsPastAnEmptyPage(t *testing.T) {
	t.Parallel()
	const job = `{"workflowId": "01a2819e-d8ec-7000-8000-000000000001", "node": 2, "name": "reminder.yaml", "args": "eyJmaWxlIjoicmVtaW5kZXIueWFtbCJ9"}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "JobService/Get"):
			io.WriteString(w, `{"job": `+job+`}`)
		case strings.Contains(string(body), "second"):
			io.WriteString(w, `{"jobs": [`+job+`]}`)
		default:
			io.WriteString(w, `{"nextPageToken": "second"}`)
		}
	}))
	defer server.Close()
	e, err := dial.Target{Addrs: []string{server.URL}}.Open()
	if err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	r := fileRun{program: &program{stderr: &said, env: func(string) string { return "" }}, e: e, file: &workfile.File{Path: "reminder.yaml"}}
	if !r.warnOfWaitingRun(t.Context()) || !strings.Contains(said.String(), "emailed twice") {
		t.Errorf("the warning is %q", &said)
	}
}
