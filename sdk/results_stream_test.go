package heddle

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// streamPeer serves one scripted stream for each request. In a script, each word is a page, and each letter is a result
// whose node is the letter's position in the alphabet. The words "!down" and "!killed" break the stream, and
// "!retrying" reports an unfinished job.
type streamPeer struct {
	*peer
	scripts chan string
}

func (p streamPeer) Results(_ context.Context, req *connect.Request[heddlev1.ResultsRequest], stream *connect.ServerStream[heddlev1.ResultsResponse]) error {
	var unfinished *int64
	for word := range strings.FieldsSeq(<-p.scripts) {
		switch word {
		case "!down":
			return connect.NewError(connect.CodeUnavailable, errors.New("postgres cannot be reached"))
		case "!killed":
			panic(http.ErrAbortHandler)
		case "!retrying":
			unfinished = new(int64(1))
			continue
		}
		page := &heddlev1.ResultsResponse{Batch: true, Kind: req.Msg.GetKind(), UnfinishedJobs: unfinished}
		for _, letter := range word {
			page.Results = append(page.Results, &heddlev1.Result{
				Node: letter % 32, Outcome: heddlev1.Outcome_OUTCOME_SUCCEEDED, Result: []byte(strconv.Quote(string(letter))),
			})
		}
		if err := stream.Send(page); err != nil {
			return err
		}
	}
	return nil
}

func TestABrokenResultStreamContinues(t *testing.T) {
	for name, test := range map[string]struct {
		streams  []string
		retryFor time.Duration
		want     string
		wantErr  error
	}{
		"Postgres is down":        {streams: []string{"ab !down", "!down", "ab cd"}, want: "abcd"},
		"the engine is killed":    {streams: []string{"ab !killed", "ab cd"}, want: "abcd"},
		"different pages":         {streams: []string{"ab !down", "a bc d"}, want: "abcd"},
		"after the last result":   {streams: []string{"ab !down", "ab"}, want: "ab"},
		"while skipping":          {streams: []string{"a b !down", "a !down", "a b c"}, want: "abc"},
		"RetryFor starts again":   {streams: []string{"a !down", "ab !down", "abc !down", "abcd"}, want: "abcd"},
		"no retries":              {streams: []string{"a !down", "ab"}, retryFor: -1, want: "a", wantErr: ErrUnavailable},
		"a result has changed":    {streams: []string{"ab !down", "Ab cd"}, want: "ab", wantErr: ErrUnavailable},
		"an earlier job finished": {streams: []string{"ac !down", "ab cd"}, want: "ac", wantErr: ErrUnavailable},
		"a result is gone":        {streams: []string{"ab !down", "bc d"}, want: "ab", wantErr: ErrUnavailable},
		"the batch has shrunk":    {streams: []string{"ab !down", "a"}, want: "ab", wantErr: ErrUnavailable},
		"a later job is retried":  {streams: []string{"ab !down", "!retrying ab d"}, want: "ab", wantErr: ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := streamPeer{peer: newPeer(), scripts: make(chan string, len(test.streams))}
				for _, script := range test.streams {
					p.scripts <- script
				}
				close(p.scripts)
				c, _, end := serveAll(t, ClientConfig{RetryFor: test.retryFor, Logger: slog.New(slog.DiscardHandler)}, p)
				defer end()
				var (
					got     strings.Builder
					lastErr error
				)
				for m, err := range NewKind[None, string]("test.letter").AllResultsOf(t.Context(), c.Run("run"), "batch") {
					got.WriteString(m.Value)
					lastErr = err
					time.Sleep(time.Minute) // simulated time, and longer than RetryFor
				}
				if got.String() != test.want || !errors.Is(lastErr, test.wantErr) {
					t.Errorf("got %q and error %v, want %q and error %v", &got, lastErr, test.want, test.wantErr)
				}
			})
		})
	}
}
