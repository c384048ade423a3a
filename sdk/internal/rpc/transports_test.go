package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Patient calls do without the connection that pings may close, also under TLS, and the others
// keep it.
func TestPatientCallsSpeakHTTP1(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	n := NewTransports(&tls.Config{RootCAs: roots}, 1)
	defer n.CloseIdle()
	for i, ctx := range []context.Context{t.Context(), WithLongTimeouts(t.Context()), t.Context()} {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		res, err := n.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if want := 2 - i%2; res.ProtoMajor != want {
			t.Errorf("call %d speaks %s, want HTTP/%d", i, res.Proto, want)
		}
	}
}
