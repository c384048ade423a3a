package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// interruptibleReader is an input whose reads end with a context. The program catches Ctrl+C, so the
// signal itself does not end them.
type interruptibleReader struct {
	ctx context.Context
	in  io.Reader
}

func (r interruptibleReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	var n int
	buffer := make([]byte, len(p))
	done := make(chan error, 1)
	go func() { // after an interruption, this goroutine stays until the program exits
		var err error
		n, err = r.in.Read(buffer)
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, buffer[:n]), err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}

// readFileOrStdin returns the content of a file, or standard input for "-".
func (p *program) readFileOrStdin(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(p.in)
	}
	return os.ReadFile(file)
}

// readMessage reads the JSON of a message that must have a certain field.
func (p *program) readMessage(file, field string, into proto.Message) error {
	text, err := p.readFileOrStdin(file)
	if err != nil {
		return usageError{err}
	}
	return parseMessage(file, text, field, into)
}

func parseMessage(file string, text []byte, field string, into proto.Message) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return usageErrorf("%s is not a JSON object: %w", file, err)
	}
	if _, ok := fields[field]; !ok {
		return usageErrorf(`%s has no field "%s"; the expected format is {"%s": [...]}`, file, field, field)
	}
	if err := protojson.Unmarshal(text, into); err != nil {
		reason := strings.ReplaceAll(err.Error(), "\u00a0", " ") // protojson uses such spaces at random
		return usageErrorf("%s: %s", file, strings.TrimSpace(strings.TrimPrefix(reason, "proto:")))
	}
	return nil
}

// workToSchedule returns the one submission in a file, or a job from a kind and its arguments. It returns nil if neither is
// given.
func (p *program) workToSchedule(file string, job []string) (*heddlev1.Submission, error) {
	switch {
	case file != "" && len(job) > 0:
		return nil, usageErrorf("name a kind or --file, not both")
	case file != "":
		var req heddlev1.SubmitRequest
		if err := p.readMessage(file, "submissions", &req); err != nil {
			return nil, err
		}
		if n := len(req.GetSubmissions()); n != 1 {
			return nil, usageErrorf("%s has %d submissions; a schedule needs exactly one", file, n)
		}
		return req.GetSubmissions()[0], nil
	case len(job) == 0:
		return nil, nil
	}
	args, err := pairsToJSON(job[1:])
	if err != nil {
		return nil, usageError{err}
	}
	return &heddlev1.Submission{Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: job[0], ArgsJson: args}}}, nil
}

// pairsToJSON makes a JSON object from pairs such as key=text and key:=JSON. It returns an empty text if there are none.
func pairsToJSON(pairs []string) (string, error) {
	if len(pairs) == 0 {
		return "", nil
	}
	all := map[string]any{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" || key == ":" {
			return "", fmt.Errorf("%q is not KEY=VALUE, as in url=https://example.com or count:=3", pair)
		}
		if name, isJSON := strings.CutSuffix(key, ":"); isJSON {
			if !json.Valid([]byte(value)) {
				return "", fmt.Errorf("%s: %q is not JSON; for a string, write %s=%s", name, value, name, value)
			}
			all[name] = json.RawMessage(value)
			continue
		}
		all[key] = value
	}
	text, err := json.Marshal(all)
	if err != nil {
		return "", errors.New("the arguments cannot be written as JSON")
	}
	return string(text), nil
}

// readText returns the decoded text of a file, or of standard input for "-".
func (p *program) readText(path string) (string, error) {
	read := workfile.ReadBytes
	if path == "-" {
		read = p.readFileOrStdin
	}
	raw, err := read(path)
	if err != nil {
		return "", usageError{err}
	}
	text, err := workfile.Decode(raw)
	if err != nil {
		return "", usageErrorf("%s: %w", path, err)
	}
	return text, nil
}

// timeFlag parses the value of a flag with read. It returns nil for an empty text.
func (p *program) timeFlag(flag, text string, read func(string, time.Time) (time.Time, error)) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	at, err := read(text, p.now)
	if err != nil {
		return nil, usageErrorf("--%s: %w", flag, err)
	}
	return timestamppb.New(at), nil
}

// warnOfTime warns if a flag that expects a future time may have been misread. ifPast says what follows if the time has
// passed. If it is empty, a past time gets no warning.
func (p *program) warnOfTime(flag, text, ifPast string) {
	at, err := when.Future(text, p.now)
	if surprise := when.Surprise(text, p.now); surprise != "" {
		p.sayf("warning: --%s: %s", flag, surprise)
	} else if err == nil && ifPast != "" && when.HasPassed(at, p.now) {
		p.sayf("warning: --%s: %s has passed, so %s", flag, when.Show(at, p.now), ifPast)
	}
}

// durationFlag parses the value of a flag. It returns nil for an empty text or 0.
func durationFlag(flag, text string) (*durationpb.Duration, error) {
	if text == "" {
		return nil, nil
	}
	d, err := when.Duration(text)
	if err != nil {
		return nil, usageErrorf("--%s: %w", flag, err)
	}
	if d == 0 {
		return nil, nil
	}
	return durationpb.New(d), nil
}
