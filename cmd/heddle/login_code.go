package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
)

// loginTimeout is how long "heddle login" waits for a code.
const loginTimeout = 15 * time.Minute

// obtainLoginCode sends the person to startURL, and returns the code that the engine makes for
// challenge. A browser on this machine brings the code by itself. From any other, the person copies it.
func (p *program) obtainLoginCode(ctx context.Context, startURL, challenge string, noBrowser bool) (string, error) {
	startURL += "?challenge=" + challenge
	codes := make(chan string, 1)
	hasBrowser := false
	if command := p.browserCommand(); command != nil && !noBrowser {
		port, stop, err := listenForLoginCode(challenge, codes)
		if err != nil {
			return "", fmt.Errorf("%w; add --no-browser", err)
		}
		defer stop()
		hasBrowser = startBrowser(command, startURL+"&port="+port) == nil
	}
	invitation := "Open this address in a browser, on any machine:"
	if hasBrowser {
		invitation = "Log in with the browser that opens now. If none does, open this address on any machine:"
	}
	fmt.Fprintf(p.stderr, "%s\n\n  %s\n\nThen paste the code here:\n", invitation, output.Plain(startURL))

	pasted := make(chan string, 1)
	go func() { // if the browser brings the code, this goroutine stays until the program exits
		if code := p.readLoginCode(); code != "" || !hasBrowser {
			pasted <- code
		}
	}()
	var code string
	select {
	case code = <-codes:
	case code = <-pasted:
	case <-time.After(loginTimeout):
	case <-ctx.Done():
	}
	if code == "" {
		return "", fmt.Errorf("no login code was received; try again: %s", p.commandLine("login"))
	}
	return code, nil
}

// readLoginCode returns the first line of the input that is not blank, or "" at its end.
func (p *program) readLoginCode() string {
	for lines := bufio.NewScanner(p.in); lines.Scan(); {
		if code := strings.TrimSpace(lines.Text()); code != "" {
			return code
		}
	}
	return ""
}

// browserCommand returns the command that opens an address, or nil if the person would not see the browser.
func (p *program) browserCommand() []string {
	switch {
	case p.env("SSH_CONNECTION") != "":
		return nil
	case p.env("BROWSER") != "":
		return []string{p.env("BROWSER")}
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case p.env("DISPLAY") != "", p.env("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

// startBrowser does not wait for the command, which may be the browser itself and stay open.
func startBrowser(command []string, address string) error {
	browser := exec.Command(command[0], append(command[1:], address)...)
	if err := browser.Start(); err != nil {
		return err
	}
	return browser.Process.Release()
}

// listenForLoginCode serves the address on loopback to which the engine sends the browser, until stop is called.
func listenForLoginCode(challenge string, codes chan<- string) (port string, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /"+challenge, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "You can close this page, and return to your terminal.")
		select {
		case codes <- r.URL.Query().Get("code"):
		default: // the page was reloaded
		}
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // the code can still be pasted if this fails
	_, port, err = net.SplitHostPort(listener.Addr().String())
	return port, func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // the browser only has to get its page
	}, err
}
