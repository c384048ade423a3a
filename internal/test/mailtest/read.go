package mailtest

import (
	"encoding/base64"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/campaign/email"
)

// Shown is an email as its reader sees it.
type Shown struct {
	mail.Header
	Subject string
	Bodies  map[string]string // by media type
	Form    string            // the media types, nested as the parts are
	Files   map[string]File   // by name
}

// File is an attachment.
type File struct {
	textproto.MIMEHeader
	Content string
}

// Read parses an email strictly, and checks its form where parsers are lenient.
func Read(t *testing.T, raw string) Shown {
	t.Helper()
	for line := range strings.SplitSeq(raw, "\r\n") {
		if len(line) > 998 || strings.ContainsAny(line, "\r\n\x00") {
			t.Errorf("the mail has the line %q", line)
		}
	}
	head, _, _ := strings.Cut(raw, "\r\n\r\n")
	for line := range strings.SplitSeq(head, "\r\n") {
		if len(line) > 998 || len(line) > 76 && strings.Contains(line, "=?utf-8?") || !email.ASCII(line) || strings.TrimSpace(line) == "" {
			t.Errorf("a header has the line %q", line)
		}
	}
	msg, err := mail.ReadMessage(strings.NewReader(raw))
	if err != nil {
		t.Fatalf("%v in %s", err, raw)
	}
	for name, values := range msg.Header {
		if len(values) > 1 {
			t.Errorf("%d headers %s: %q", len(values), name, values)
		}
	}
	m := Shown{Header: msg.Header, Bodies: make(map[string]string), Files: make(map[string]File)}
	m.Subject, err = new(mime.WordDecoder).DecodeHeader(msg.Header.Get("Subject"))
	if err != nil {
		t.Error(err)
	}
	m.Form = m.part(t, textproto.MIMEHeader(msg.Header), msg.Body)
	return m
}

func (m Shown) part(t *testing.T, header textproto.MIMEHeader, body io.Reader) (form string) {
	t.Helper()
	kind, params, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil {
		t.Fatal(err)
	}
	if _, params, err := mime.ParseMediaType(header.Get("Content-Disposition")); err == nil {
		content, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, body))
		if err != nil {
			t.Error(err)
		}
		m.Files[params["filename"]] = File{header, string(content)}
		return kind
	}
	if !strings.HasPrefix(kind, "multipart/") {
		m.Bodies[kind] = decoded(t, header.Get("Content-Transfer-Encoding"), body)
		return kind
	}
	var forms []string
	parts := multipart.NewReader(body, params["boundary"])
	for {
		p, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) { // only after the closing boundary
			return kind + "(" + strings.Join(forms, " ") + ")"
		}
		if err != nil {
			t.Fatal(err)
		}
		forms = append(forms, m.part(t, p.Header, p))
	}
}

func decoded(t *testing.T, encoding string, r io.Reader) string {
	t.Helper()
	if encoding != "quoted-printable" {
		t.Errorf("encoding %q", encoding)
	}
	body, err := io.ReadAll(quotedprintable.NewReader(r))
	if err != nil {
		t.Error(err)
	}
	return strings.TrimSuffix(string(body), "\r\n")
}
