package enginecmd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const readySynopsis = `ready [flags]

Requests /readyz from the engine on this machine, and exits with code 1 if the engine
is not ready. Use it as the health check in containers that have no shell or curl.
It needs no token, and reads the same environment variables as "serve".`

// readyTime bounds the question.
const readyTime = 8 * time.Second

// ready asks the engine that serve would start with the same environment.
func (p program) ready(ctx context.Context, args []string) error {
	fs := p.flags("ready", readySynopsis)
	listen := fs.String("listen", "127.0.0.1:7400", "`address` at which the engine listens")
	cert := fs.String("tls-cert", "", "`file` with the engine's certificate; if set, the call uses TLS")
	if err := p.parse(fs, args); err != nil {
		return err
	}
	if err := p.noArguments(fs); err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(*listen)
	if err != nil {
		return fmt.Errorf("--listen: %q is not an address such as 127.0.0.1:7400", *listen)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	at := "http://" + net.JoinHostPort(host, port)
	if *cert != "" {
		at = "https://" + net.JoinHostPort(host, port)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at+"/readyz", nil)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	// Certificates seldom name the loopback address, and the call carries no secret. It never uses a proxy.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	res, err := (&http.Client{Transport: transport, Timeout: readyTime}).Do(req)
	if err != nil {
		return fmt.Errorf("the engine is not responding: %w", err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(res.Body, 4<<10)) // the status says enough
		return fmt.Errorf("the engine is not ready (%s): %s", res.Status, strings.TrimSpace(string(why)))
	}
	fmt.Fprintln(p.out, "ready")
	return nil
}
