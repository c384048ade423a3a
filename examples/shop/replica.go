package main

import (
	"context"
	"database/sql"
	"net"
	"net/http"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkotel"
)

// replica runs one copy of the shop until ctx is done. This is all the setup that Heddle needs.
func replica(ctx context.Context, postgres string, site net.Listener, admin login) error {
	db, err := sql.Open("pgx", postgres)
	if err != nil {
		return err
	}
	defer db.Close()
	cfg := engine.DefaultConfig()
	cfg.Postgres, cfg.Discover = postgres, true
	cfg.DiscoverListen = "127.0.0.1:0" // on several machines, leave this out
	cfg.Prefix, cfg.Authorize = "/admin", admin.authorize
	e, err := engine.New(cfg)
	if err != nil {
		return err
	}
	client, err := heddle.NewClient(sdkotel.Client(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient()}))
	if err != nil {
		return err
	}
	s := &shop{db: db, client: client}
	worker := heddle.NewWorker(client, sdkotel.Worker(heddle.WorkerConfig{Slots: 10}))
	charge.Do(worker, s.charge)
	ship.Do(worker, s.ship)
	if err := e.Start(ctx); err != nil { // creates Heddle's tables
		return err
	}
	mux := s.routes()
	mux.Handle("/admin/", admin.require(e.Handler()))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	// Run stops the engine last, so open requests can still use it.
	return e.Run(ctx, worker.Run, func(ctx context.Context) error { return serve(ctx, server, site) })
}
