// Command shop is a small web application that embeds a Heddle engine. It enqueues and completes jobs in
// database/sql transactions, records traces, and serves the admin page under /admin/. See replica.go for the setup,
// orders.go for the jobs, and web.go for the web server.
//
// Without flags, it starts Postgres and two replicas, and runs until Ctrl+C. Place an order on either replica, and
// then kill one: the other takes over its jobs. With -postgres, it runs a single replica, and reads the admin page's
// password from SHOP_PASSWORD.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/heddle-io/heddle/examples/internal/local"
)

func main() {
	postgres := flag.String("postgres", "", "run a single replica against the database at this Postgres URL")
	listen := flag.String("listen", "127.0.0.1:0", "address to listen on when -postgres is set; port 0 picks a free port")
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if *postgres == "" {
		err = two(ctx)
	} else {
		err = one(ctx, *postgres, *listen)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "shop:", err)
		os.Exit(1)
	}
}

// one does the setup that is unrelated to Heddle, and then runs a single replica.
func one(ctx context.Context, postgres, listen string) error {
	password := os.Getenv("SHOP_PASSWORD")
	if password == "" {
		return errors.New("SHOP_PASSWORD is empty; set it to the password for the admin page")
	}
	conn, err := pgx.Connect(ctx, postgres)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, tables)
	if err := errors.Join(err, conn.Close(ctx)); err != nil {
		return err
	}
	site, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return err
	}
	defer site.Close()
	traces := sdktrace.NewTracerProvider(sdktrace.WithSyncer(console{}))
	otel.SetTracerProvider(traces)
	fmt.Printf("replica %d: http://%s/\n", os.Getpid(), site.Addr())
	return errors.Join(replica(ctx, postgres, site, login(password)), traces.Shutdown(context.WithoutCancel(ctx)))
}

// console prints a line for each span. To send spans to Jaeger or the like, use sdktrace.WithBatcher
// and the exporter otlptracehttp instead.
type console struct{}

func (console) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	for _, s := range spans {
		fmt.Printf("trace %.8s  replica %d  %-20s %v\n", s.SpanContext().TraceID(), os.Getpid(), s.Name(), s.EndTime().Sub(s.StartTime()).Round(100*time.Microsecond))
	}
	return nil
}

func (console) Shutdown(context.Context) error { return nil }

// two starts Postgres and two replicas of this program.
func two(ctx context.Context) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	l, err := local.Postgres(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	password := rand.Text()[:12]
	fmt.Printf("The admin page takes the user admin and the password %s. Ctrl+C stops the shop.\n", password)
	var replicas sync.WaitGroup
	for range 2 {
		cmd := exec.CommandContext(ctx, self, "-postgres", l.DSN)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "SHOP_PASSWORD="+password), os.Stdout, os.Stderr
		cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 30*time.Second
		replicas.Go(func() {
			if err := cmd.Run(); ctx.Err() == nil {
				fmt.Println("a replica has ended:", err)
			}
		})
	}
	replicas.Wait()
	if ctx.Err() == nil {
		return errors.New("both replicas have ended")
	}
	return nil
}
