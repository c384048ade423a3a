package mailcatch

import (
	"cmp"
	_ "embed"
	"encoding/base64"
	"html/template"
	"io"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/network/loopback"
	"github.com/heddle-io/heddle/internal/text/english"
)

const mailsPerPage = 50

// What the browser may do with our own pages, and with the HTML of a mail. A mail runs no script, and
// loads nothing from elsewhere, since that would count as somebody opening it.
const (
	pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-src 'self'; form-action 'self'; frame-ancestors 'none'"
	mailPolicy = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'none'; frame-ancestors 'self'"
)

//go:embed page.html
var pageHTML string

var pages = template.Must(template.New("").Funcs(template.FuncMap{"number": english.Number[int64]}).Parse(pageHTML))

// Page returns the web page. It asks for no login, and answers only under the names of this machine's loopback.
func (s *Store) Page() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.list)
	mux.HandleFunc("GET /mail/{n}", s.withMail(showMail))
	mux.HandleFunc("GET /mail/{n}/html", s.withMail(showHTML))
	mux.HandleFunc("GET /mail/{n}/file/{i}", s.withMail(download))
	mux.HandleFunc("GET /mail/{n}/source", s.withMail(func(w http.ResponseWriter, r *http.Request, m *message) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		http.ServeFile(w, r, s.file(m.Number))
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Another site could point its own name at this machine, and then read the page.
		if !loopback.IsHost((&url.URL{Host: r.Host}).Hostname()) {
			http.Error(w, "open this page as 127.0.0.1 or localhost", http.StatusForbidden)
			return
		}
		for name, value := range map[string]string{
			"Content-Security-Policy": pagePolicy, "Content-Type": "text/html; charset=utf-8",
			"X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer", "Cache-Control": "no-store",
		} {
			w.Header().Set(name, value)
		}
		mux.ServeHTTP(w, r)
	})
}

// listing is one page of the list, newest first.
type listing struct {
	Count, Kept int64
	Search      string
	Mails       []*message
	Older       int64 // where the next page begins; 0 if there is none
}

func (s *Store) list(w http.ResponseWriter, r *http.Request) {
	oldest, n := s.kept()
	l := listing{Count: n, Kept: n - oldest + 1, Search: strings.TrimSpace(r.FormValue("q"))}
	if from, err := strconv.ParseInt(r.FormValue("from"), 10, 64); err == nil {
		n = min(n, from)
	}
	for search := strings.ToLower(l.Search); n >= oldest && l.Older == 0 && r.Context().Err() == nil; n-- {
		m, err := s.read(n, false)
		switch {
		case err != nil: // it was removed meanwhile
		case !strings.Contains(strings.ToLower(m.Recipients()+"\n"+m.Header("To")+"\n"+m.Header("Subject")), search):
		case len(l.Mails) == mailsPerPage:
			l.Older = n
		default:
			l.Mails = append(l.Mails, m)
		}
	}
	_ = pages.ExecuteTemplate(w, "list", l) // fails only if the browser has gone
}

func (s *Store) withMail(show func(http.ResponseWriter, *http.Request, *message)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.ParseInt(r.PathValue("n"), 10, 64) // no mail has the number 0
		m, err := s.read(n, true)
		if err != nil {
			http.Error(w, "this email does not exist, or is no longer stored", http.StatusNotFound)
			return
		}
		show(w, r, m)
	}
}

func showMail(w http.ResponseWriter, _ *http.Request, m *message) {
	var headers [][2]string
	for _, name := range []string{"From", "To", "Cc", "Reply-To", "List-Unsubscribe"} {
		if value := m.Header(name); value != "" {
			headers = append(headers, [2]string{name, value})
		}
	}
	_ = pages.ExecuteTemplate(w, "mail", map[string]any{"Mail": m, "Headers": headers}) // as in list
}

var inlineImage = regexp.MustCompile(`cid:[^"'\s)>]+`)

func showHTML(w http.ResponseWriter, _ *http.Request, m *message) {
	w.Header().Set("Content-Security-Policy", mailPolicy)
	room := largestMail // one image may be used many times
	_, _ = io.WriteString(w, inlineImage.ReplaceAllStringFunc(m.HTML, func(link string) string {
		id, _ := url.PathUnescape(strings.TrimPrefix(link, "cid:"))
		for _, f := range m.Files {
			if f.id == cmp.Or(id, link) && strings.HasPrefix(f.Type, "image/") && len(f.Data) <= room {
				room -= len(f.Data)
				return "data:" + f.Type + ";base64," + base64.StdEncoding.EncodeToString(f.Data)
			}
		}
		return link
	}))
}

func download(w http.ResponseWriter, r *http.Request, m *message) {
	i, err := strconv.Atoi(r.PathValue("i"))
	if err != nil || i < 0 || i >= len(m.Files) {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": m.Files[i].Name}))
	_, _ = w.Write(m.Files[i].Data)
}
