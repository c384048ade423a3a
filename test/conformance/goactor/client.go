package goactor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Client carries out the commands that need no worker. The suite has one of its own.
type Client struct {
	sdk   *heddle.Client
	queue string
}

// NewClient returns a client whose work goes to a queue. If keyFile is not empty, it encrypts payloads.
func NewClient(engines []string, queue, keyFile string, interceptors ...connect.Interceptor) (*Client, error) {
	codecs, err := codecsOf(keyFile)
	if err != nil {
		return nil, err
	}
	sdk, err := heddle.NewClient(heddle.ClientConfig{Addrs: engines, Codecs: codecs, Interceptors: interceptors, RetryFor: time.Hour})
	return &Client{sdk: sdk, queue: queue}, err
}

// Close closes the connections.
func (c *Client) Close() { c.sdk.Close() }

// Command is a line that the suite sends to an actor.
type Command struct {
	Do string
	ID int
	work
	Run, Path, Unique string
	Nodes             []node
	Script            script
	Release           int64

	// These belong to post.
	Signal, MessageID string
	Message           json.RawMessage
	Reply             bool
	Start             *work
}

// Respond carries out a command, and returns the line with its value or its error.
func (c *Client) Respond(ctx context.Context, command Command) map[string]any {
	return command.response(c.valueOf(ctx, command))
}

func (c Command) response(value any, err error) object {
	if err != nil {
		return object{"done": c.ID, "error": object{"class": classOf(err), "text": err.Error(), "codes": codesOf(err)}}
	}
	return object{"done": c.ID, "value": value}
}

func classOf(err error) string {
	var outcome *heddle.OutcomeError
	switch {
	case errors.Is(err, heddle.ErrRejected):
		return "rejected"
	case errors.As(err, &outcome):
		return "unsuccessful"
	case errors.Is(err, heddle.ErrNoResult):
		return "no_result"
	case errors.Is(err, heddle.ErrInvalid):
		return "invalid"
	case errors.Is(err, heddle.ErrNotFound):
		return "not_found"
	case errors.Is(err, heddle.ErrRefused):
		return "refused"
	}
	return "other"
}

func (c *Client) valueOf(ctx context.Context, command Command) (any, error) {
	run := c.sdk.Run(command.Run)
	switch command.Do {
	case "submit":
		return idOf(c.sdk.Submit(ctx, c.jobOf(command.work)))
	case "call":
		return command.kind().Call(ctx, c.sdk, command.Args, c.jobOptions(command.Options))
	case "graph":
		graph := heddle.NewWorkflow("graph")
		c.addNodes(&graph.Group, command.Nodes)
		return idOf(c.sdk.Submit(ctx, graph))
	case "result":
		return scriptJob.ResultOf(ctx, run, command.Path)
	case "results":
		return resultsOf(ctx, run, command.Path)
	case "wait":
		outcome, err := run.Wait(ctx)
		return outcome.String(), err
	case "cancel":
		return nil, run.Cancel(ctx)
	case "find":
		return idOf(c.sdk.Find(ctx, command.Unique))
	case "post":
		return c.post(ctx, command)
	case "published":
		var state result
		err := run.Published(ctx, "", &state)
		return state, err
	}
	return nil, fmt.Errorf("there is no command %q", command.Do)
}

func idOf(run *heddle.Run, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return run.ID(), nil
}

func resultsOf(ctx context.Context, run *heddle.Run, batch string) ([]result, error) {
	results := []result{}
	for member, err := range scriptJob.ResultsOf(ctx, run, batch) {
		if err != nil {
			return nil, err
		}
		results = append(results, member.Value)
	}
	return results, nil
}

func (c *Client) post(ctx context.Context, command Command) (reply result, err error) {
	signal := heddle.NewSignal[any](command.Signal)
	opts := heddle.PostOptions{ID: command.MessageID}
	if command.Reply {
		opts.Reply = &reply
	}
	switch {
	case command.Start != nil:
		_, err = signal.PostOrStart(ctx, c.sdk, c.jobOf(*command.Start), command.Message, opts)
	case command.Unique != "":
		err = signal.PostTo(ctx, c.sdk, command.Unique, command.Message, opts)
	default:
		err = signal.Post(ctx, c.sdk.Run(command.Run), command.Message, opts)
	}
	return reply, err
}
