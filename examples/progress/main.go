// Command progress shows a job's live progress on your own web page. Visitors need no Heddle account, because the
// page has a token that can read only that job's progress.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/examples/internal/local"
	heddle "github.com/heddle-io/heddle/sdk"
)

//go:embed page.html
var text string

var (
	page     = template.Must(template.New("page").Parse(text))
	contacts = heddle.NewKind[int, heddle.None]("contacts.import")
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "progress:", err)
		os.Exit(1)
	}
}

// run serves the page until ctx is done.
func run(ctx context.Context, out io.Writer) (err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	site := "http://" + listener.Addr().String()
	l, err := local.Start(ctx, "127.0.0.1:0", 0, site) // allows cross-origin reads from this site
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	defer c.Close()

	w := heddle.NewWorker(c, heddle.WorkerConfig{})
	contacts.Do(w, func(ctx context.Context, number int) error {
		for i := range number {
			heddle.Progress(ctx, int64(i), int64(number), "contacts")
			select {
			case <-time.After(200 * time.Millisecond): // stands in for the import of one contact
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	server := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			http.NotFound(w, r)
			return
		}
		if err := show(r.Context(), w, c, l.URL); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})}
	return l.Run(ctx, w.Run, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, func() { server.Close() })()
		fmt.Fprintf(out, "open %s to import contacts (Ctrl+C stops it)\n", site)
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
}

// show starts an import, and renders its progress page.
func show(ctx context.Context, w io.Writer, c *heddle.Client, engine string) error {
	run, err := c.Submit(ctx, contacts.Job(100))
	if err != nil {
		return err
	}
	token, err := run.ReadToken(ctx, 0)
	if err != nil {
		return err
	}
	return page.Execute(w, map[string]string{"Engine": engine, "Token": token})
}
