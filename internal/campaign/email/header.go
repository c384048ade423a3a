package email

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"mime"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Header returns the value of one of the additional headers.
func (l Message) Header(name string) string {
	for n, value := range l.Headers {
		if strings.EqualFold(n, name) {
			return value
		}
	}
	return ""
}

// addressHeaders hold addresses: only the names in them may be encoded.
var addressHeaders = []string{"From", "Sender", "Reply-To", "To", "Cc", "Disposition-Notification-To", "Return-Receipt-To", "Errors-To"}

// HoldsAddresses reports whether the value of a header is a list of mail addresses.
func HoldsAddresses(header string) bool {
	return slices.Contains(addressHeaders, textproto.CanonicalMIMEHeaderKey(header))
}

// plainHeaders are read by programs, and may hold no encoded words.
var plainHeaders = []string{"Message-Id", "In-Reply-To", "References", "Date", "List-Unsubscribe-Post", "Feedback-Id"}

// AllHeaders returns all headers of a mail except its addresses, ready to be sent. The letter's additional headers replace those of the same name: most
// may stand only once (RFC 5322, 3.6).
func (l Message) AllHeaders(id string, now time.Time) (map[string]string, error) {
	all := map[string]string{
		"Subject": encodeText(OneLine(l.Subject)), "Date": now.Format(time.RFC1123Z), "Message-Id": id, "Mime-Version": "1.0",
	}
	if err := l.addOwnHeaders(all); err != nil {
		return nil, err
	}
	return all, nil
}

// addOwnHeaders checks and encodes the additional headers.
func (l Message) addOwnHeaders(all map[string]string) error {
	for name, value := range l.Headers {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == ':' }) {
			return fmt.Errorf("headers: %q is not a valid header name", name)
		}
		key := textproto.CanonicalMIMEHeaderKey(name)
		value = OneLine(value)
		var err error
		switch {
		case key == "Return-Path": // belongs to the envelope; the last server writes the header
			continue
		case key == "Bcc":
			return fmt.Errorf("headers: all recipients would see %s; set bcc instead", name)
		case key == "Mime-Version", strings.HasPrefix(key, "Content-"):
			return fmt.Errorf("headers: %s is derived from text, html and attachments and cannot be set", name)
		case HoldsAddresses(key):
			list, err := mail.ParseAddressList(value)
			if err != nil {
				return fmt.Errorf("headers: %s: %q: %w", name, value, err)
			}
			if len(list) == 1 {
				keepParentheses(list[0], value)
			}
			for _, a := range list {
				if err := plainDomain("headers: "+name, a); err != nil {
					return err
				}
			}
			if len(list) > 0 { // else an empty group, such as undisclosed-recipients:;
				value = addressList(list, true)
			}
		case strings.TrimSpace(value) == "":
			value = ""
		case slices.Contains(linkHeaders, key):
			value, err = links(key, strings.TrimSpace(value))
		case key == "List-Id":
			value, err = listID(strings.TrimSpace(value))
		case slices.Contains(plainHeaders, key) && !printable(value):
			err = fmt.Errorf("%q contains non-ASCII characters, which this header cannot hold; remove them", textcut.Excerpt(value))
		default:
			value = encodeWords(key, value)
		}
		if err != nil {
			return fmt.Errorf("headers: %s: %w", name, err)
		}
		if slices.ContainsFunc(strings.Fields(value), tooLong) {
			return fmt.Errorf("headers: %s: one of its words has more than %d bytes, which mail servers reject", name, wordLimit)
		}
		all[key] = value
	}
	return nil
}

// MessageID returns a Message-ID with a unique text and the domain of the sender.
func MessageID(unique string, from *mail.Address) string {
	return "<" + unique + from.Address[strings.LastIndexByte(from.Address, '@'):] + ">"
}

// OneLine replaces line breaks with spaces.
func OneLine(s string) string {
	if !strings.Contains(s, "\n") && !strings.Contains(s, "\r") { // The replacer would copy the text.
		return s
	}
	return lineBreaks.Replace(s)
}

var lineBreaks = strings.NewReplacer("\r\n", " ", "\r", " ", "\n", " ")

// wordLimit leaves room for a space and the end of a line of 998 bytes, the
// longest that RFC 5322 (2.1.1) allows.
const wordLimit = 900

func tooLong(word string) bool { return len(word) > wordLimit }

// encodeText encodes a text where a reader would not see it as it is written
// (RFC 2047). mime leaves all ASCII alone, also where it looks encoded already or
// cannot be folded.
func encodeText(s string) string {
	words := strings.Fields(s)
	odd := strings.Contains(s, "=?") || s != strings.Join(words, " ") || slices.ContainsFunc(words, tooLong)
	if !odd || !ASCII(s) {
		return encodeWords("Subject", s)
	}
	return shortWords(s)
}

// lineLimit is the longest line with an encoded word (RFC 2047, 2).
const lineLimit = 76

// encodeWords encodes a text that is not ASCII so that its first word fits behind the name of its header. Some
// programs show a space before a value that begins on the next line.
func encodeWords(header, s string) string {
	encoded := mime.QEncoding.Encode("utf-8", s)
	first, _, _ := strings.Cut(encoded, " ")
	if encoded == s || len(header)+len(": ")+len(first) <= lineLimit {
		return encoded
	}
	return shortWords(s)
}

// shortWords encodes any text in words of at most 56 bytes, each of whole characters.
func shortWords(s string) string {
	var words []string
	for s != "" {
		size := min(len(s), 33)
		for back := 1; back < utf8.UTFMax && size < len(s) && !utf8.RuneStart(s[size]); back++ {
			size--
		}
		words = append(words, "=?utf-8?b?"+base64.StdEncoding.EncodeToString([]byte(s[:size]))+"?=")
		s = s[size:]
	}
	return strings.Join(words, " ")
}

// addressText writes an address with its name. A name that looks encoded is encoded, or readers would decode it.
func addressText(a *mail.Address) string {
	a = &mail.Address{Name: OneLine(a.Name), Address: a.Address}        // an encoded word may have hidden a line break
	isMisencoded := !printable(a.Name) && strings.Contains(a.Name, `\`) // String would leave the backslash in the word
	if !isMisencoded && !strings.Contains(a.Name, "=?") {
		return a.String()
	}
	return shortWords(a.Name) + " " + (&mail.Address{Address: a.Address}).String()
}

// addressList leaves out addresses that a server without SMTPUTF8 refuses.
func addressList(list []*mail.Address, smtpUTF8 bool) string {
	var texts []string
	for _, a := range list {
		if smtpUTF8 || ASCII(a.Address) {
			texts = append(texts, addressText(a))
		}
	}
	return strings.Join(texts, ", ")
}

// Write writes the mail as RFC 5322.
func Write(headers map[string]string, e Envelope, content Part, smtpUTF8 bool) []byte {
	all := map[string]string{"From": addressText(e.From), "To": addressList(e.to, smtpUTF8), "Cc": addressList(e.cc, smtpUTF8)}
	maps.Copy(all, headers)
	var out bytes.Buffer
	out.Grow(len(content.body) + 1<<10)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != "" {
			writeHeader(&out, name, all[name])
		}
	}
	content.writeTo(&out)
	return out.Bytes()
}

// writeHeader folds a header at its spaces, so that a line has at most 76 bytes:
// RFC 2047 (2) wants that for encoded words. Any other first word stays on the line of
// the name, where simple programs look for a URL or an id.
func writeHeader(out *bytes.Buffer, name, value string) {
	out.WriteString(name + ":")
	line := len(name) + 1
	for word := range strings.SplitSeq(value, " ") {
		stays := line == len(name)+1 && !strings.HasPrefix(word, "=?") && line+1+len(word) <= 998
		if word != "" && line+1+len(word) > lineLimit && !stays {
			out.WriteString("\r\n")
			line = 0
		}
		out.WriteString(" " + word)
		line += 1 + len(word)
	}
	out.WriteString("\r\n")
}
