package email

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/textproto"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Attachment is a file in a mail.
type Attachment struct {
	Name string `json:"name,omitempty"`
	// Base64 or Text is the content.
	Base64 string `json:"base64,omitempty"`
	Text   string `json:"text,omitempty"`
	// Type is the media type. If empty, it follows from the name or the content.
	Type string `json:"type,omitempty"`
	// CID makes it an inline image, which the HTML shows as <img src="cid:...">.
	CID string `json:"cid,omitempty"`
}

// nameLimit is the longest name that file systems take, in bytes.
const nameLimit = 255

// files returns the parts for the inline images and for the other attachments. It finds all that can be wrong with a body.
func (l Message) files() (inline, attached []Part, err error) {
	if l.Text == "" && l.HTML == "" {
		return nil, nil, errors.New("text and html: both are empty; set at least one of them")
	}
	for i, a := range l.Attachments {
		p, err := a.part()
		switch {
		case err != nil:
			return nil, nil, fmt.Errorf("attachments[%d]: %w", i, err)
		case a.CID == "":
			attached = append(attached, p)
		case l.HTML == "":
			return nil, nil, fmt.Errorf("attachments[%d]: cid: %q is for an inline image, but the email has no html body; set html, or remove cid", i, a.CID)
		case slices.ContainsFunc(l.Attachments[:i], func(b Attachment) bool { return b.CID == a.CID }):
			return nil, nil, fmt.Errorf("attachments[%d]: cid: %q is used twice; give each image a unique cid", i, a.CID)
		default:
			inline = append(inline, p)
		}
	}
	return inline, attached, nil
}

func (a Attachment) part() (Part, error) {
	name := OneLine(cmp.Or(a.Name, a.CID))
	switch {
	case strings.TrimSpace(name) == "":
		return Part{}, errors.New("name: empty; name the file, such as invoice.pdf")
	case len(name) > nameLimit:
		return Part{}, fmt.Errorf("name: %q has more than %d bytes; shorten it", textcut.Excerpt(name), nameLimit)
	case len(a.CID) > nameLimit || strings.ContainsFunc(a.CID, func(r rune) bool { return r <= ' ' || r > '~' || r == '<' || r == '>' }):
		return Part{}, fmt.Errorf("cid: %q is not an id such as logo; use ASCII without spaces and angle brackets", textcut.Excerpt(a.CID))
	}
	content, err := a.Content()
	if err != nil {
		return Part{}, err
	}
	kind, params, err := a.mediaType(content)
	if err != nil {
		return Part{}, err
	}
	params["name"] = name // for old mail programs
	header := textproto.MIMEHeader{"Content-Type": {mime.FormatMediaType(kind, params)}, "Content-Transfer-Encoding": {"base64"}}
	disposition := "attachment"
	if a.CID != "" {
		disposition, header["Content-ID"] = "inline", []string{"<" + a.CID + ">"}
	}
	header.Set("Content-Disposition", mime.FormatMediaType(disposition, map[string]string{"filename": name}))
	var body []byte
	for line := range slices.Chunk(content, 57) { // 76 letters (RFC 2045, 6.8)
		body = append(base64.StdEncoding.AppendEncode(body, line), "\r\n"...)
	}
	return Part{header, body}, nil
}

// Content returns the decoded content of the file.
func (a Attachment) Content() ([]byte, error) {
	switch {
	case a.Base64 != "" && a.Text != "":
		return nil, errors.New("set base64 or text, not both")
	case a.Text != "":
		return []byte(a.Text), nil
	case a.Base64 == "":
		return nil, errors.New("base64 and text: both are empty; set one of them to the content of the file")
	}
	content, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.Join(strings.Fields(a.Base64), ""), "="))
	if err != nil && len(a.Base64) <= nameLimit && path.Ext(a.Base64) != "" {
		return nil, fmt.Errorf("base64: %q is a file name, not the file's content; in a workflow file, attach it with !file", a.Base64)
	}
	if err != nil {
		return nil, fmt.Errorf("base64: %w; encode the file in standard base64", err)
	}
	return content, nil
}

func (a Attachment) mediaType(content []byte) (kind string, params map[string]string, err error) {
	kind, params, err = mime.ParseMediaType(cmp.Or(a.Type, mime.TypeByExtension(path.Ext(a.Name)), http.DetectContentType(content)))
	if err != nil || !strings.Contains(kind, "/") || len(a.Type) > 150 {
		return "", nil, fmt.Errorf("type: %q is not a media type such as application/pdf", textcut.Excerpt(a.Type))
	}
	switch family, _, _ := strings.Cut(kind, "/"); {
	case family == "message" || family == "multipart": // may not be in base64 (RFC 2045, 6.4)
		return "application/octet-stream", map[string]string{}, nil
	case family == "text" && params["charset"] == "" && utf8.Valid(content):
		params["charset"] = "utf-8"
	case a.Type == "" && params["charset"] == "utf-8" && !utf8.Valid(content):
		delete(params, "charset")
	}
	return kind, params, nil
}
