package harness

import (
	"log/slog"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// inProcessURL is the address for Engine.HTTPClient, which accepts any.
const inProcessURL = "http://engine"

// Engine is an engine that runs inside the test's process.
type Engine struct {
	*engine.Engine
	// Config is what the engine was started with.
	Config engine.Config
	t      testing.TB
}

// EngineConfig configures an engine that can be restarted: it keeps its port, and its Raft log is on disk.
// It logs to the test's output.
func EngineConfig(t testing.TB, dsn string) engine.Config {
	config := engine.DefaultConfig()
	config.Postgres, config.DataDir, config.Listen = dsn, t.TempDir(), porttest.Addrs(t, 1)[0]
	config.MaxConns = embedded.MinConns
	config.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	return config
}

// StartEngine starts an engine, and stops it at the end of the test unless the test has already done so.
func StartEngine(t testing.TB, config engine.Config) *Engine {
	t.Helper()
	return &Engine{Engine: embedded.Start(t, config), Config: config, t: t}
}

// NewEngine starts an engine on a new database, and returns it with a client. change may be nil.
func NewEngine(t testing.TB, change func(*engine.Config)) (*Engine, *enginetest.Client) {
	t.Helper()
	config := EngineConfig(t, enginetest.Database(t))
	if change != nil {
		change(&config)
	}
	e := StartEngine(t, config)
	return e, enginetest.Dial(t, e.Addr())
}

// RestartEngine stops an engine, and starts another one at the same address.
func RestartEngine(t testing.TB, e *Engine, config engine.Config) *Engine {
	t.Helper()
	config.Listen = e.Addr()
	embedded.Stop(t, e)
	return StartEngine(t, config)
}

// InProcessClient returns an SDK client that calls an engine without a port or a token.
func InProcessClient(t testing.TB, e *Engine) *heddle.Client {
	t.Helper()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{inProcessURL}, HTTPClient: e.HTTPClient(), Logger: e.Config.Logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// ClusterService returns a client of the engine's ClusterService that needs no token.
func (e *Engine) ClusterService() heddlev1connect.ClusterServiceClient {
	return heddlev1connect.NewClusterServiceClient(e.HTTPClient(), inProcessURL)
}

// LocalStatus returns what the engine knows about the cluster without asking the other nodes.
func (e *Engine) LocalStatus() *heddlev1.ClusterServiceStatusResponse {
	e.t.Helper()
	return e.status(&heddlev1.ClusterServiceStatusRequest{Here: true})
}

// IsDispatching reports whether the engine is the leader and has finished taking over.
func (e *Engine) IsDispatching() bool { return e.LocalStatus().GetDispatching() }

func (e *Engine) status(req *heddlev1.ClusterServiceStatusRequest) *heddlev1.ClusterServiceStatusResponse {
	e.t.Helper()
	res, err := e.ClusterService().Status(e.t.Context(), connect.NewRequest(req))
	if err != nil {
		e.t.Fatalf("read the status of the engine at %s: %v", e.Addr(), err)
	}
	return res.Msg
}
