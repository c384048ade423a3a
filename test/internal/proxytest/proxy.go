// Package proxytest provides a reverse proxy for tests that intercept calls to an engine.
package proxytest

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
)

// New returns a proxy for an engine. It reads each request in full first: otherwise the start of the response
// closes the request's body, which breaks the connection to the engine if the transport is still reading that body.
func New(engineURL string) *httputil.ReverseProxy {
	target, _ := url.Parse(engineURL)
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true}, // closing any httptest.Server closes the default transport's idle connections
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			if r.Out.Body == nil {
				return
			}
			body, err := io.ReadAll(r.Out.Body)
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			r.Out.Body = io.NopCloser(bytes.NewReader(body))
		},
	}
}
