package api

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/network/port"
)

// peerCertificateKey is the context key of the TLS certificate of the engine that calls. The value
// is nil if the caller has shown no certificate that the cluster's CA has signed. The context of a
// connection without TLS does not have the key.
type peerCertificateKey struct{}

// withPeerCertificate puts the caller's certificate into the context of a call.
func withPeerCertificate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			var cert *x509.Certificate
			if len(r.TLS.VerifiedChains) > 0 {
				cert = r.TLS.PeerCertificates[0]
			}
			r = r.WithContext(context.WithValue(r.Context(), peerCertificateKey{}, cert))
		}
		next.ServeHTTP(w, r)
	})
}

// checkPeerCertificate checks that the cluster's CA has signed the caller's certificate. If node is
// not empty, the certificate must also be for that engine. A connection without TLS passes.
func checkPeerCertificate(ctx context.Context, node string) error {
	cert, usesTLS := ctx.Value(peerCertificateKey{}).(*x509.Certificate)
	if !usesTLS {
		return nil
	}
	if cert == nil {
		return connect.NewError(connect.CodeUnauthenticated, errors.New("calls between nodes need a certificate signed by the CA in --tls-ca; this caller has none"))
	}
	if node == "" {
		return nil
	}
	if err := port.Names(cert, node); err != nil {
		return connect.NewError(connect.CodePermissionDenied, err)
	}
	return nil
}
