package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
)

// bulkClient returns a client for many jobs. It speaks Protobuf, which is faster than the JSON of the others.
func bulkClient(e *dial.Engine) heddlev1connect.WorkflowServiceClient {
	addr, caller, interceptors := e.Connection()
	return heddlev1connect.NewWorkflowServiceClient(caller, addr, connect.WithInterceptors(interceptors...))
}

func newID() string { return uid.New().String() }

// submit stores the file's workflow, whole or not at all. It returns the id of the new run, or of the one that it has
// joined.
func (r *fileRun) submit(ctx context.Context) (string, error) {
	graph, err := r.file.Graph()
	if err != nil {
		return "", usageError{err}
	}
	head := r.file.Header()
	head.Id = newID()
	var id string
	err = r.repeatUntilAnswered(ctx, func(repeat bool) (err error) {
		head.Repeat = repeat
		id, err = r.submitStream(ctx, head, graph)
		return err
	})
	switch {
	case ctx.Err() != nil:
		r.sayf("the run may have been submitted; to find out: %s", r.commandLine("show", head.Id))
	case err != nil:
	case id != head.Id:
		r.sayf("%s%s was submitted by somebody else just now; attached to the existing run %s", r.enginePrefix(), r.file.Name, r.shortID(id))
	default:
		r.sayf("%s%s is submitted: %s/workflows/%s", r.enginePrefix(), r.file.Name, r.adminPageURL(), id)
	}
	return id, err
}

func (r *fileRun) submitStream(ctx context.Context, head *heddlev1.Submission, graph *workfile.Graph) (id string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // the engine keeps nothing of a stream without its last chunk
	s := bulkClient(r.e).SubmitStream(ctx)
	s.RequestHeader().Set(header.Nodes, strconv.Itoa(graph.Nodes))
	if r.engine.Token != "" {
		s.RequestHeader().Set("Authorization", "Bearer "+r.engine.Token)
	}
	line := r.progressLine()
	sent := 0
	defer line.Clear()
	err = s.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Header{Header: head}})
	if err == nil {
		err = graph.Chunks(func(chunk *heddlev1.Graph, last bool) error {
			sent += len(chunk.GetNodes())
			if !last {
				line.Show(fmt.Sprintf("submitting: %d%%", 100*sent/graph.Nodes))
			}
			return s.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Chunk{Chunk: chunk}, Last: last})
		})
	}
	if err != nil && !errors.Is(err, io.EOF) { // after EOF, the answer says why
		return "", err
	}
	res, err := s.CloseAndReceive()
	if err != nil {
		return "", err
	}
	return res.Msg.GetId(), nil
}

// submitAll submits workflows in one call, and returns the ids of those that were not refused.
func (r *fileRun) submitAll(ctx context.Context, all ...*heddlev1.Submission) (ids []string, err error) {
	// An engine that has never answered is more likely a wrong address than a restart.
	if _, err := r.e.Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{})); err != nil && !isDenied(err) {
		return nil, err
	}
	var res *connect.Response[heddlev1.SubmitResponse]
	err = r.repeatUntilAnswered(ctx, func(repeat bool) (err error) {
		for _, s := range all {
			s.Repeat = s.Repeat || repeat
			if s.Id == "" {
				s.Id = newID()
			}
		}
		res, err = r.e.Workflows.Submit(ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: all}))
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, result := range res.Msg.GetResults() {
		if result.GetCode() != "" {
			err = errors.Join(err, errors.New(result.GetMessage()))
			continue
		}
		ids = append(ids, result.GetId())
	}
	return ids, err
}

// hasJSONField reports whether a text is meant as a JSON object with this field, even if it has a mistake.
func hasJSONField(text, field string) bool {
	d := json.NewDecoder(strings.NewReader(text))
	if open, _ := d.Token(); open != json.Delim('{') {
		return false
	}
	for d.More() {
		key, err := d.Token()
		if key == field {
			return true
		} else if err != nil || d.Decode(new(json.RawMessage)) != nil {
			break
		}
	}
	return false
}

// submitJSON runs a file with the body of a call of Submit.
func (r *fileRun) submitJSON(ctx context.Context, path, text string, inputs []string) (err error) {
	if len(inputs) > 0 || r.addRows || r.skipBad || r.tryTo != "" {
		return usageErrorf("%s is a JSON submission, which has neither inputs nor rows; use a YAML workflow file for those", path)
	}
	var req heddlev1.SubmitRequest
	if err := parseMessage(path, []byte(text), "submissions", &req); err != nil {
		return err
	}
	if len(req.GetSubmissions()) == 0 {
		return usageErrorf("%s has no submissions", path)
	}
	if r.checkOnly || r.isDryRun {
		return r.out.Line("%s is well-formed and contains %s; only an engine can check the values", path, english.Count(len(req.GetSubmissions()), "submission"))
	}
	r.e, err = r.openEngine()
	if err != nil {
		return err
	}
	ids, err := r.submitAll(ctx, req.GetSubmissions()...)
	if err != nil {
		for _, id := range ids {
			r.sayf("%s was submitted", id)
		}
		return err
	}
	for _, id := range ids {
		err = errors.Join(err, r.followRun(ctx, id))
		if ctx.Err() != nil {
			break
		}
	}
	return err
}
