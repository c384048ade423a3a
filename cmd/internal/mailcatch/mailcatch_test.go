package mailcatch

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
)

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func get(s *Store, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.Page().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:7401"+path, http.NoBody))
	return w
}

func wantPage(t *testing.T, s *Store, path string, has ...string) string {
	t.Helper()
	body := get(s, path).Body.String()
	for _, text := range has {
		if !strings.Contains(body, text) {
			t.Errorf("%s lacks %q:\n%s", path, text, body)
		}
	}
	return body
}

const letter = `From: shop@example.com
To: Ada <ada@example.com>
Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe_<script>?=
Content-Type: multipart/mixed; boundary=a

--a
Content-Type: multipart/alternative; boundary=b

--b
Content-Type: text/plain; charset=utf-8
Content-Transfer-Encoding: quoted-printable

Sch=C3=B6n <b>
--b
Content-Type: text/html; charset=utf-8

<script>alert(1)</script><img src="cid:logo"><img src="cid:logo2">
--b--
--a
Content-Type: image/png
Content-Id: <logo>
Content-Transfer-Encoding: base64

UE5H
--a
Content-Type: text/html
Content-Disposition: attachment; filename="bill.html"

<i>bill</i>
--a--
`

func TestCaughtMailIsShownAsText(t *testing.T) {
	s := open(t, t.TempDir())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := s.Server()
	go server.Serve(l)
	defer server.Close()
	if err := smtp.SendMail(l.Addr().String(), nil, "shop@example.com", []string{"ada@example.com", "blind@example.com"}, []byte(letter)); err != nil {
		t.Fatal(err)
	}

	list := wantPage(t, s, "/", "1 email caught", "caught, not sent", "ada@example.com, blind@example.com", "Grüße &lt;script&gt;")
	mail := wantPage(t, s, "/mail/1", "Schön &lt;b&gt;", `<iframe sandbox src="/mail/1/html"`, `<a href="/mail/1/file/1">bill.html</a>`)
	if strings.Contains(list+mail+wantPage(t, s, "/?q=%22%3E%3Cscript%3E", "No email matches"), "<script>") {
		t.Error("a text has become part of the page")
	}
	wantPage(t, s, "/mail/1/html", `<img src="data:image/png;base64,UE5H"><img src="cid:logo2">`)
	wantPage(t, s, "/mail/1/file/1", "<i>bill</i>")
	for path, want := range map[string][2]string{
		"/mail/1/html":   {"Content-Security-Policy", "sandbox; default-src 'none';"},
		"/mail/1/file/1": {"Content-Type", "application/octet-stream"},
		"/mail/1/source": {"Content-Type", "text/plain"},
	} {
		if got := get(s, path).Header().Get(want[0]); !strings.HasPrefix(got, want[1]) {
			t.Errorf("%s: %s is %q", path, want[0], got)
		}
	}
	for _, path := range []string{"/mail/2", "/mail/x", "/mail/1/file/2", "/mail/1/file/-1"} {
		if code := get(s, path).Code; code != http.StatusNotFound {
			t.Errorf("%s: status %d", path, code)
		}
	}
	w := httptest.NewRecorder()
	s.Page().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://other.example.com:7401/", http.NoBody))
	if w.Code != http.StatusForbidden {
		t.Errorf("under another name: status %d", w.Code)
	}
}

func TestOldMailsGoAndTheCountStays(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	s.mostMails = 60
	var senders sync.WaitGroup
	for i := range 70 {
		senders.Go(func() {
			if err := s.add(strings.NewReader(fmt.Sprintf("Subject: n%d\r\n\r\n", i))); err != nil {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	if err := s.add(iotest.TimeoutReader(strings.NewReader("Subject: cut off\r\n"))); err == nil {
		t.Error("half a mail was accepted")
	}
	if err := os.WriteFile(filepath.Join(dir, "crash.part"), []byte("Subj"), 0o600); err != nil {
		t.Fatal(err)
	}

	s = open(t, dir)
	if files, _ := os.ReadDir(dir); len(files) != 60 {
		t.Errorf("%d files are kept", len(files))
	}
	first := wantPage(t, s, "/", "70 emails caught", "The newest 60 are kept", `"/mail/70"`, `"/?from=20&amp;q="`)
	second := wantPage(t, s, "/?from=20", `"/mail/20"`, `"/mail/11"`)
	if strings.Count(first, `"/mail/`) != 50 || strings.Count(second, `"/mail/`) != 10 || strings.Contains(second, "Older") {
		t.Errorf("pages:\n%s%s", first, second)
	}

	s.mostBytes = 100
	if err := s.add(strings.NewReader("Subject: Large\r\n\r\n" + strings.Repeat("x", 100))); err != nil {
		t.Fatal(err)
	}
	if found := wantPage(t, s, "/?q=large", "71 emails caught", "The newest 2 are kept", `"/mail/71"`); strings.Count(found, `"/mail/`) != 1 {
		t.Errorf("found:\n%s", found)
	}
}
