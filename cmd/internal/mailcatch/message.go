package mailcatch

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/textproto"
	"os"
	"strings"
	"time"
)

// deepest bounds how deep the parts of a mail are nested.
const deepest = 10

// message is a stored mail. Its texts are taken to be UTF-8, as the worker writes them.
type message struct {
	Number     int64
	At         time.Time
	Text, HTML string
	Files      []file

	header textproto.MIMEHeader
}

// file is an attachment or an inline image.
type file struct {
	Name, Type string
	Data       []byte

	id string // by which the HTML refers to it
}

// read reads the header of a mail and, if whole is set, its parts.
func (s *Store) read(n int64, whole bool) (*message, error) {
	f, err := os.Open(s.file(n))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	m, r := &message{Number: n, At: info.ModTime()}, bufio.NewReader(f)
	m.header, err = textproto.NewReader(r).ReadMIMEHeader()
	if err == nil && whole {
		err = m.add(m.header, r, 0)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		m.Text += "\n(The email is malformed from here on; see its source for the full content: " + err.Error() + ")"
	}
	return m, nil
}

// Header returns the values of a header as people read them.
func (m *message) Header(name string) string {
	value := strings.Join(m.header.Values(name), ", ")
	if decoded, err := new(mime.WordDecoder).DecodeHeader(value); err == nil {
		return decoded
	}
	return value
}

// Recipients returns everybody who would have got the mail.
func (m *message) Recipients() string { return m.Header(recipientHeader) }

func (m *message) add(h textproto.MIMEHeader, body io.Reader, depth int) error {
	kind, params, _ := mime.ParseMediaType(cmp.Or(h.Get("Content-Type"), "text/plain")) // what has no valid type is a file
	if strings.HasPrefix(kind, "multipart/") && depth < deepest {
		parts := multipart.NewReader(body, params["boundary"])
		for {
			part, err := parts.NextRawPart()
			if errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			if err := m.add(part.Header, part, depth+1); err != nil {
				return err
			}
		}
	}
	switch strings.ToLower(h.Get("Content-Transfer-Encoding")) {
	case "base64":
		body = base64.NewDecoder(base64.StdEncoding, body)
	case "quoted-printable":
		body = quotedprintable.NewReader(body)
	}
	data, err := io.ReadAll(body)
	disposition, about, _ := mime.ParseMediaType(h.Get("Content-Disposition"))
	switch {
	case kind == "text/plain" && disposition != "attachment" && m.Text == "":
		m.Text = string(data)
	case kind == "text/html" && disposition != "attachment" && m.HTML == "":
		m.HTML = string(data)
	default:
		m.Files = append(m.Files, file{Name: cmp.Or(about["filename"], params["name"], "file"), Type: kind, Data: data, id: strings.Trim(h.Get("Content-Id"), "<>")})
	}
	return err
}
