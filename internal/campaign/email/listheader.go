package email

import (
	"fmt"
	"mime"
	"net/mail"
	"regexp"
	"strings"

	"golang.org/x/net/idna"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// linkHeaders hold URLs in angle brackets (RFC 2369, RFC 5064). Programs read them, and do not
// decode encoded words.
var linkHeaders = []string{"List-Unsubscribe", "List-Subscribe", "List-Help", "List-Post", "List-Owner", "List-Archive", "Archived-At"}

var (
	// linkItem is the next item of such a header: a URL in brackets, a comment, or a bare URL.
	linkItem = regexp.MustCompile(`^[\s,]*(?:<\s*([A-Za-z][A-Za-z0-9+.-]*:[^<>]*?)\s*>|\(([^()]*)\)|((?i:https?|mailto):[^\s<>]*[^\s<>,]))[\s,]*`)
	// linkHost is a URL up to the end of its host.
	linkHost = regexp.MustCompile(`^((?i:https?://(?:[^/?#]*@)?|mailto:[^?]*@))([^/?#:]+)`)
	// namedList is the value of List-Id (RFC 2919).
	namedList = regexp.MustCompile(`^(?:(.*)<([^<>\s]+)>|([^<>\s]+))$`)
)

// links writes the value of one of linkHeaders in ASCII.
func links(name, value string) (string, error) {
	if name == "List-Post" && strings.HasPrefix(value, "NO") && printable(value) {
		return value, nil
	}
	if isPlainLink(value) {
		return value, nil
	}
	var out strings.Builder
	found := false
	for rest := value; rest != ""; {
		item := linkItem.FindStringSubmatch(rest)
		if item == nil {
			found = false
			break
		}
		rest = rest[len(item[0]):]
		url := item[1] + item[3]
		if url == "" {
			out.WriteString(" (" + mime.BEncoding.Encode("utf-8", item[2]) + ")")
			continue
		}
		url, err := plainURL(url)
		if err != nil {
			return "", err
		}
		if found {
			out.WriteByte(',')
		}
		found = true
		out.WriteString(" <" + url + ">")
	}
	if !found {
		return "", fmt.Errorf("%q is not a list of URLs such as <https://example.com/leave/7>, <mailto:leave@example.com>", textcut.Excerpt(value))
	}
	return out.String()[1:], nil
}

// isPlainLink reports whether a value is one link that needs no change. The check of a list asks that for every row.
func isPlainLink(value string) bool {
	rest, begins := strings.CutPrefix(value, "<https://")
	rest, ends := strings.CutSuffix(rest, ">")
	return begins && ends && !strings.ContainsFunc(rest, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '<' || r == '>' })
}

// plainURL writes a URL in ASCII, and without spaces (RFC 3987, 3.1).
func plainURL(url string) (string, error) {
	if begin := linkHost.FindStringSubmatch(url); begin != nil && !ASCII(begin[2]) {
		host, err := idna.Lookup.ToASCII(begin[2])
		if err != nil {
			return "", fmt.Errorf("%q: %w", begin[2], err)
		}
		url = begin[1] + host + url[len(begin[0]):]
	}
	var out strings.Builder
	for _, b := range []byte(url) {
		if b <= ' ' || b > '~' || b == '"' {
			fmt.Fprintf(&out, "%%%02X", b)
		} else {
			out.WriteByte(b)
		}
	}
	return out.String(), nil
}

// listID encodes the name of a list, and leaves its id readable.
func listID(value string) (string, error) {
	wrong := fmt.Errorf("%q is not a list ID such as News <news.example.com>", textcut.Excerpt(value))
	found := namedList.FindStringSubmatch(value)
	if found == nil {
		return "", wrong
	}
	id, err := idna.ToASCII(found[2] + found[3])
	if err != nil || !printable(id) {
		return "", wrong
	}
	// The name is written like that of an address.
	const stand = "<a@b>"
	named, err := mail.ParseAddress(found[1] + stand)
	if err != nil || named.Address != "a@b" {
		named = &mail.Address{Name: strings.TrimSpace(found[1]), Address: "a@b"}
	}
	return strings.TrimSuffix(named.String(), stand) + "<" + id + ">", nil
}

func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\t' || r > '~' })
}
