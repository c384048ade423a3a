package sso

import (
	"fmt"
	"html"
	"net/http"
	"strings"
)

// pageFormat has the look of the admin page's login. The engine writes these pages itself, because a
// message that the admin page took from its address could be made up by whoever sends a link.
const pageFormat = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<base href="%s/">
<title>Heddle</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="stylesheet" href="app.css">
<main class="login"><div class="panel stack">%s</div></main>
</html>
`

// setPrivateHeaders keeps a response out of caches and frames, and its address from other sites.
func setPrivateHeaders(w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; base-uri 'self'; frame-ancestors 'none'")
}

func (s *Service) showRefusal(w http.ResponseWriter, status int, reason string) {
	if audited, ok := w.(AuditedResponse); ok {
		audited.RecordFailedLogin(reason)
	}
	sentence := strings.ToUpper(reason[:1]) + strings.TrimRight(reason[1:], ". ") + "."
	s.showPage(w, status, `<h1>You are not logged in</h1>
<p role="alert">`+html.EscapeString(sentence)+`</p>
<p><a href="login">Back to the login</a></p>`)
}

func (s *Service) showCode(w http.ResponseWriter, who person, code string) {
	s.showPage(w, http.StatusOK, `<h1>Log in a terminal</h1>
<p>Copy this code into the terminal in which you typed <code>heddle login</code>.</p>
<code class="login-code">`+html.EscapeString(code)+`</code>
<p class="muted">If somebody else sent you here, close this page. With the code, they could act as `+html.EscapeString(who.Name)+`.</p>`)
}

func (s *Service) showPage(w http.ResponseWriter, status int, markup string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, pageFormat, html.EscapeString(s.pageURL.EscapedPath()), markup) // the caller has gone if this fails
}
