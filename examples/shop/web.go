package main

import (
	"context"
	"crypto/subtle"
	"errors"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"github.com/heddle-io/heddle/engine"
)

var page = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Shop</title>
<body style="font: 16px/1.6 system-ui; max-width: 36em; margin: 2em auto; padding: 0 1em">
<h1>Shop</h1>
<form method="post" action="/orders"><label>Item <input name="item" value="Linen scarf" required maxlength="100"></label> <button>Order</button></form>
<p><a href="/">Refresh</a> · <a href="/admin/">Admin page</a>
<ul>{{range .}}
<li>order-{{.ID}}: <bdi>{{.Item}}</bdi>, <b>{{.State}}</b>{{end}}
</ul>
`))

// serve runs a web server until ctx is done, and then lets its open requests finish.
func serve(ctx context.Context, server *http.Server, listener net.Listener) error {
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second) // Run waits for 23 seconds
	defer cancel()
	return server.Shutdown(ctx)
}

func (s *shop) routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.list)
	mux.Handle("POST /orders", http.NewCrossOriginProtection().Handler(http.HandlerFunc(s.order)))
	return mux
}

func (s *shop) list(w http.ResponseWriter, r *http.Request) {
	orders, err := s.newest(r.Context())
	if err == nil {
		err = page.Execute(w, orders)
	}
	if err != nil {
		failed(w, err)
	}
}

func (s *shop) order(w http.ResponseWriter, r *http.Request) {
	ctx, span := otel.Tracer("shop").Start(r.Context(), r.Pattern, trace.WithSpanKind(trace.SpanKindServer)) // or use otelhttp
	defer span.End()
	item := strings.TrimSpace(r.PostFormValue("item"))
	if item == "" || utf8.RuneCountInString(item) > 100 || !utf8.ValidString(item) || strings.ContainsFunc(item, unicode.IsControl) {
		http.Error(w, "item must be one line of 1 to 100 characters", http.StatusBadRequest)
		return
	}
	if err := s.place(ctx, item); err != nil {
		failed(w, err)
		return
	}
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

func failed(w http.ResponseWriter, err error) {
	slog.Error("request failed", "error", err)
	http.Error(w, "the shop is not available; try again", http.StatusServiceUnavailable)
}

// login is the password of the user admin. A real shop would use its own accounts.
type login string

// authorize tells the engine who has sent a request.
func (l login) authorize(r *http.Request) (string, engine.Role, error) {
	name, password, _ := r.BasicAuth()
	if name != "admin" || subtle.ConstantTimeCompare([]byte(password), []byte(l)) != 1 {
		return "", 0, errors.New("log in as admin")
	}
	return name, engine.RoleOperator, nil
}

// require makes browsers ask for the password.
func (l login) require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, err := l.authorize(r); err != nil {
			w.Header().Set("WWW-Authenticate", `Basic realm="shop"`)
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
