package email

import (
	"bytes"
	"crypto/rand"
	"maps"
	"mime/quotedprintable"
	"net/textproto"
	"slices"
)

// Part is a body with the headers that describe it (RFC 2045). Its lines end in CRLF.
type Part struct {
	header textproto.MIMEHeader
	body   []byte
}

// Content returns the body of the mail. With everything in it, that is
//
//	mixed(alternative(text, related(html, images)), attachments)
func (l Message) Content() (Part, error) {
	inline, attached, err := l.files()
	if err != nil {
		return Part{}, err
	}
	text := l.Text
	if text == "" {
		text = textOfHTML(l.HTML)
	}
	var forms []Part
	if text != "" {
		forms = append(forms, textPart("text/plain", text))
	}
	if l.HTML != "" {
		forms = append(forms, together(`related; type="text/html"`, textPart("text/html", l.HTML), inline))
	}
	return together("mixed", together("alternative", forms[0], forms[1:]), attached), nil
}

func textPart(kind, text string) Part {
	var body bytes.Buffer
	body.Grow(len(text) + len(text)/8)
	q := quotedprintable.NewWriter(&body)
	_, _ = q.Write([]byte(text)) // a buffer takes everything
	_ = q.Close()
	return Part{textproto.MIMEHeader{"Content-Type": {kind + "; charset=utf-8"}, "Content-Transfer-Encoding": {"quoted-printable"}}, body.Bytes()}
}

// together makes a multipart of that subtype (RFC 2046), unless there is only one part.
func together(subtype string, first Part, more []Part) Part {
	if len(more) == 0 {
		return first
	}
	boundary := rand.Text()
	var body bytes.Buffer
	for _, p := range append([]Part{first}, more...) {
		body.WriteString("--" + boundary + "\r\n")
		p.writeTo(&body)
		body.WriteString("\r\n")
	}
	body.WriteString("--" + boundary + "--\r\n")
	return Part{textproto.MIMEHeader{"Content-Type": {"multipart/" + subtype + "; boundary=" + boundary}}, body.Bytes()}
}

func (p Part) writeTo(out *bytes.Buffer) {
	for _, name := range slices.Sorted(maps.Keys(p.header)) {
		writeHeader(out, name, p.header[name][0])
	}
	out.WriteString("\r\n")
	out.Write(p.body)
}
