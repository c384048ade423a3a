//go:build restate

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/server"
)

// restateCaller is one Restate node on loopback, with its default durability. Its handlers run in this process.
type restateCaller struct {
	peerServer

	ingressURL, adminURL string
	handlers             *http.Server
	client               *http.Client
	lastRun              atomic.Int64
	got                  sync.Map // by the number of a listener: func()
}

func newRestate() caller { return &restateCaller{} }

// findRestate returns the path of Restate's server.
func findRestate() (string, error) {
	path, err := exec.LookPath("restate-server")
	if err != nil {
		return "", fmt.Errorf("install the npm package @restatedev/restate-server, and add its command to the PATH: %w", err)
	}
	return path, nil
}

func (r *restateCaller) open(ctx context.Context, _ string, o options) error {
	r.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: o.callers}}
	if err := r.startServer(); err != nil {
		return err
	}
	handlersURL, err := r.serveHandlers()
	if err != nil {
		return err
	}
	return r.await(ctx, func() error {
		if _, err := r.post(ctx, r.adminURL+"/deployments", map[string]string{"uri": handlersURL}); err != nil {
			return err
		}
		_, err := r.call(ctx, shape{}, 0)
		return err
	})
}

func (r *restateCaller) startServer() error {
	program, err := findRestate()
	if err != nil {
		return err
	}
	addrs, err := freeAddresses(3)
	if err != nil {
		return err
	}
	node, ingress, admin := addrs[0], addrs[1], addrs[2]
	r.ingressURL, r.adminURL = "http://"+ingress, "http://"+admin
	r.dir, err = os.MkdirTemp("", "heddle-bench-restate-")
	if err != nil {
		return err
	}
	cmd := exec.Command(program, "--no-logo", "--log-filter", "error", "--base-dir", r.dir, "--default-num-partitions", strconv.Itoa(runtime.NumCPU()),
		"--listen-mode", "tcp", "--bind-ip", "127.0.0.1", "--advertised-host", "127.0.0.1", "--bind-address", node)
	cmd.Env = append(os.Environ(), "RESTATE_INGRESS__BIND_ADDRESS="+ingress, "RESTATE_ADMIN__BIND_ADDRESS="+admin,
		"RESTATE_DISABLE_TELEMETRY=true", "DO_NOT_TRACK=1")
	return r.launch(cmd)
}

// serveHandlers starts the HTTP server that Restate calls, and returns its URL.
func (r *restateCaller) serveHandlers() (string, error) {
	add := func(_ restate.Context, n int) (int, error) { return n + 1, nil }
	handler, err := server.NewRestate().WithLogger(quiet.Handler(), true).
		Bind(restate.NewService("add").Handler("one", restate.NewServiceHandler(add))).
		Bind(restate.NewWorkflow("steps").Handler("run", restate.NewWorkflowHandler(restateSteps))).
		Bind(restate.NewObject("listen").Handler("ping", restate.NewObjectHandler(r.receive))).
		Bind(restate.NewWorkflow("pipeline").Handler("run", restate.NewWorkflowHandler(restatePipeline))).
		Bind(restate.NewService("chunk").Handler("process", restate.NewServiceHandler(restateChunk))).
		Handler()
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	r.handlers = &http.Server{Handler: handler, Protocols: &protocols, HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 5000}}
	go func() { _ = r.handlers.Serve(listener) }() // until close
	return "http://" + listener.Addr().String(), nil
}

func restateSteps(ctx restate.WorkflowContext, a work) (n int, err error) {
	n = a.N
	for i := 0; i < a.Steps && err == nil; i++ {
		n, err = restate.Run(ctx, func(restate.RunContext) (int, error) { return n + 1, nil })
	}
	add := restate.Service[int](ctx, "add", "one")
	for i := 0; i < a.Row && err == nil; i++ {
		n, err = add.Request(n)
	}
	children := make([]restate.ResponseFuture[int], a.Children)
	for i := range children {
		children[i] = add.RequestFuture(0)
	}
	for _, child := range children {
		one, err := child.Response()
		if err != nil {
			return 0, err
		}
		n += one
	}
	return n, err
}

// receive handles one message. In Restate, the usual recipient of messages is a virtual object.
func (r *restateCaller) receive(ctx restate.ObjectContext, listener int) (int, error) {
	return restate.Run(ctx, func(restate.RunContext) (int, error) {
		got, _ := r.got.Load(listener)
		got.(func())()
		return 0, nil
	})
}

// post sends a value as JSON, and returns the body of the response.
func (r *restateCaller) post(ctx context.Context, url string, value any) ([]byte, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(encoded))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := r.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if res.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s: %s", url, res.Status, body)
	}
	return body, err
}

func (r *restateCaller) call(ctx context.Context, s shape, n int) (result int, err error) {
	body, err := r.post(ctx, fmt.Sprintf("%s/steps/%d/run", r.ingressURL, r.lastRun.Add(1)), s.work(n))
	if err != nil {
		return 0, err
	}
	err = json.Unmarshal(body, &result)
	return result, err
}

func (r *restateCaller) listen(_ context.Context, n int, got func()) (func(context.Context) error, error) {
	r.got.Store(n, got)
	return func(ctx context.Context) error {
		_, err := r.post(ctx, fmt.Sprintf("%s/listen/%d/ping/send", r.ingressURL, n), n)
		return err
	}, nil
}

func (r *restateCaller) enginePids() []int { return []int{r.cmd.Process.Pid} }

func (r *restateCaller) close() {
	r.client.CloseIdleConnections()
	r.stop()
	if r.handlers != nil {
		r.handlers.Close()
	}
}
