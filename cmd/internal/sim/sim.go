// Package sim serves the engine of sdktest over the real protocol, for tests in other languages. It adds the checks of
// engine/api/wire, so that it refuses what an engine would. It starts only the goroutines of its HTTP server.
package sim

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/internal/network/loopback"
	"github.com/heddle-io/heddle/internal/program/simhook"
	_ "github.com/heddle-io/heddle/sdk/sdktest" // sets simhook.NewHandler
)

// Serve answers calls until ctx ends. The clock starts at now, and handlerTimeout bounds each attempt in real time.
func Serve(ctx context.Context, listener net.Listener, now time.Time, handlerTimeout time.Duration, log *slog.Logger) error {
	handler := simhook.NewHandler(ctx, simhook.Config{Now: now, HandlerTimeout: handlerTimeout, Prepare: prepare, Logger: log})
	server := &http.Server{Handler: withoutBrowsers(handler), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // nothing is stored, so no call is worth waiting for
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// withoutBrowsers refuses calls from web pages. There are no tokens, so any page could otherwise make a test run its handlers.
func withoutBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.Host)
		if !loopback.IsHost(host) || r.Header.Get("Origin") != "" {
			http.Error(w, "heddle sim accepts calls only from programs on this machine; use the address that it printed", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
