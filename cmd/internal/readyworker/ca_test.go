//go:build slow

package readyworker

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The servers have certificates of a new CA, whose file arrives while the worker is running.
func TestWorkerFollowsItsCAFiles(t *testing.T) {
	oldFiles, renewed := porttest.New(t).Issue(t, engine.DefaultConfig().NodeID, nil), porttest.New(t)
	caFile := oldFiles.CA
	files := renewed.Issue(t, engine.DefaultConfig().NodeID, nil)
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	box := mailtest.ServeInbox(t, func(_ *mailtest.Inbox, s *smtp.Server) {
		s.TLSConfig = &tls.Config{Certificates: []tls.Certificate{certificate}}
	})
	config := engine.DefaultConfig()
	config.Postgres, config.DataDir, config.Listen = enginetest.Database(t), t.TempDir(), porttest.Addrs(t, 1)[0]
	config.Logger = slog.New(slog.DiscardHandler)
	startWith := func(files porttest.Files) *engine.Engine {
		config.TLSCert, config.TLSKey = files.Cert, files.Key
		return startConfigured(t, config)
	}
	oldEngine, c := startWith(oldFiles), curl{t, "https://" + config.Listen}
	w := startWorker(t, c, "--tls-ca", caFile, "--smtp-ca", caFile, "--smtp-addr", box.Addr, "--smtp-from=shop@example.com")
	await.NoError(t, "the worker connects", func() error {
		if log := w.log.String(); !strings.Contains(log, "session opened") {
			return errors.New("the worker has not connected: " + log)
		}
		return nil
	})

	if err := oldEngine.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	startWith(files)
	if err := os.Rename(renewed.File, caFile); err != nil {
		t.Fatal(err)
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{c.url}, CAFile: caFile})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := smtpKind.Call(ctx, client, []byte(`{"to": "ada@example.com", "text": "a"}`)); err != nil {
		t.Error(err)
	}
	w.end()
}
