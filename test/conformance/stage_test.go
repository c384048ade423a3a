package conformance

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
	"github.com/heddle-io/heddle/test/conformance/goactor"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// engines is one engine in this process, or a cluster of processes.
type engines struct {
	urls   []string     // the first leader comes first
	leader *rig.Process // only of a cluster
}

func newDatabase(t *testing.T) string {
	return pgtest.Filled(t, func(dsn string) error { return schema.Migrate(t.Context(), dsn, "heddle") })
}

func startEngine(t *testing.T, sessionTTL time.Duration, changes ...func(*engine.Config)) engines {
	t.Helper()
	config := embedded.Config(newDatabase(t))
	config.SessionTTL = sessionTTL
	config.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	for _, change := range changes {
		change(&config)
	}
	e, err := engine.New(config)
	if err == nil {
		err = e.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		toEngines.CloseIdleConnections() // the engine would wait for those that were never used
		if err := e.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	if config.TLSCert != "" {
		return engines{urls: []string{"https://" + e.Addr()}}
	}
	return engines{urls: []string{"http://" + e.Addr()}}
}

func startCluster(t *testing.T) engines {
	t.Helper()
	cluster := &rig.Cluster{Dir: t.TempDir(), Postgres: newDatabase(t), Net: rig.NewNetwork(), TTL: time.Hour}
	t.Cleanup(func() {
		for _, node := range cluster.Nodes {
			if node.Process().Alive() {
				node.Process().Kill()
			}
		}
		cluster.Net.Close()
	})
	if err := cluster.Found(3); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	leader, err := cluster.StartAll(ctx)
	if err != nil {
		t.Fatal(err)
	}
	started := engines{urls: []string{"http://" + leader.Listen}, leader: leader.Process()}
	for _, node := range cluster.Nodes {
		if _, err := cluster.AwaitWell(ctx, node); err != nil {
			t.Fatal(err)
		}
		if node != leader {
			started.urls = append(started.urls, "http://"+node.Listen)
		}
	}
	return started
}

// survivor returns the URL of an engine that no case hurts.
func (e engines) survivor() string { return e.urls[len(e.urls)-1] }

// stage is a queue with one or two actors. It serves one play after the other, because starting an actor costs
// more than most cases.
type stage struct {
	setup   setup
	engines engines
	queue   string
	client  *goactor.Client // the suite's own, which does not go through a proxy
	proxies []*proxy
	relay   *relay // nil with one actor

	journal       atomic.Pointer[journal] // of the current or last play
	journalsByRun sync.Map                // that of the play which has submitted each run
	lastCommand   int
}

// startStage starts the actors. Close the stage even after an error.
func startStage(e engines, needed setup, actors [2]program, j *journal) (s *stage, err error) {
	s = &stage{setup: needed, engines: e, queue: "q" + rand.Text()[:8]}
	s.journal.Store(j)
	s.client, err = goactor.NewClient([]string{e.survivor()}, s.queue, needed.KeyFile)
	if err != nil {
		return s, err
	}
	s.proxies = []*proxy{newProxy(s, actors[0])}
	if actors[1] != (program{}) {
		s.proxies = append(s.proxies, newProxy(s, actors[1]))
		s.relay = newRelay()
	}
	for _, p := range s.proxies {
		if err := p.startActor(); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (s *stage) close() {
	for _, p := range s.proxies {
		p.close()
	}
	if s.client != nil {
		s.client.Close()
	}
}

// tested returns the proxy of the actor under test.
func (s *stage) tested() *proxy { return s.proxies[len(s.proxies)-1] }

// callEngine calls a method such as "WorkflowService/Get", and repeats that while the engine cannot serve it.
func (s *stage) callEngine(method string, request any) (json.RawMessage, error) {
	j := s.journal.Load()
	var res *response
	err := j.poll(func() bool {
		var err error
		res, err = fetch(j.ctx, http.MethodPost, s.engines.survivor()+"/heddle.v1."+method, http.Header{"Content-Type": {"application/json"}}, toJSON(request))
		return err == nil && !res.isTemporary()
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", method, err)
	}
	if res.status != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", method, res.body)
	}
	return res.body, nil
}
