// Package profiles serves Go's profiles at the paths that "go tool pprof" knows. It stands
// in for net/http/pprof: importing that package puts the profiles and the command line on
// http.DefaultServeMux, which a program that embeds the engine may serve to everybody.
//
// The package starts no goroutine.
package profiles

import (
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"
)

const (
	// maxSeconds is the longest recording.
	maxSeconds = 24 * 60 * 60
	// maxAddresses bounds the bytes of a question for symbols.
	maxAddresses = 1 << 20
)

// Handler returns a handler for the paths under /debug/pprof/.
func Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/{$}", index)
	mux.HandleFunc("/debug/pprof/profile", recording(30, pprof.StartCPUProfile, pprof.StopCPUProfile))
	mux.HandleFunc("/debug/pprof/trace", recording(1, trace.Start, trace.Stop))
	mux.HandleFunc("/debug/pprof/symbol", symbols)
	mux.HandleFunc("/debug/pprof/{name}", snapshot)
	return mux
}

// index lists the profiles.
func index(w http.ResponseWriter, _ *http.Request) {
	var page strings.Builder
	page.WriteString("<!doctype html><title>Profiles</title><ul>\n")
	link := func(name, query string) { fmt.Fprintf(&page, "<li><a href=\"%s?%s\">%[1]s</a>\n", name, query) }
	for _, p := range pprof.Profiles() {
		link(p.Name(), "debug=1")
	}
	link("profile", "seconds=30")
	link("trace", "seconds=1")
	_, _ = io.WriteString(w, page.String()+"</ul>\n") // the caller has gone if this fails
}

// recording answers with what the runtime writes between start and stop.
func recording(seconds float64, start func(io.Writer) error, stop func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		seconds := seconds
		if text := r.FormValue("seconds"); text != "" {
			var err error
			seconds, err = strconv.ParseFloat(text, 64)
			if err != nil || !(seconds > 0 && seconds <= maxSeconds) {
				refuse(w, http.StatusBadRequest, "seconds: %q is not a number above 0 and up to %d", text, maxSeconds)
				return
			}
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		if err := start(w); err != nil {
			refuse(w, http.StatusConflict, "%v; wait until the other recording has finished", err)
			return
		}
		defer stop()
		select {
		case <-time.After(time.Duration(seconds * float64(time.Second))):
		case <-r.Context().Done():
		}
	}
}

// snapshot answers with a profile that the runtime keeps all the time, such as heap.
func snapshot(w http.ResponseWriter, r *http.Request) {
	p := pprof.Lookup(r.PathValue("name"))
	switch {
	case p == nil:
		refuse(w, http.StatusNotFound, "%q is not a profile; /debug/pprof/ lists them", r.PathValue("name"))
		return
	case r.FormValue("seconds") != "":
		refuse(w, http.StatusBadRequest, "seconds: %s is a snapshot profile; take it twice, and compare the two with go tool pprof -base", p.Name())
		return
	}
	if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 {
		runtime.GC()
	}
	debug, _ := strconv.Atoi(r.FormValue("debug")) // 0: for go tool pprof
	w.Header().Set("Content-Type", "application/octet-stream")
	if debug != 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}
	_ = p.WriteTo(w, debug) // the caller has gone if this fails
}

// symbols names the functions at addresses such as "0x4a1f00+0x4a2000". go tool pprof asks
// for those that a profile leaves without a name.
func symbols(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxAddresses))
	if err != nil {
		return // the caller has gone
	}
	answer := []byte("num_symbols: 1\n") // any number but 0 says that there are some
	for word := range strings.SplitSeq(string(body)+"+"+r.URL.RawQuery, "+") {
		if address, err := strconv.ParseUint(word, 0, 64); err == nil {
			if f := runtime.FuncForPC(uintptr(address)); f != nil {
				answer = fmt.Appendf(answer, "%#x %s\n", address, f.Name())
			}
		}
	}
	_, _ = w.Write(answer) // the caller has gone if this fails
}

// refuse answers so that go tool pprof shows the reason.
func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("X-Go-Pprof", "1")
	http.Error(w, fmt.Sprintf(format, args...), status)
}
