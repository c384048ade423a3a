package sdkmail

import (
	"maps"
	"net/mail"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

const oneClick = "List-Unsubscribe=One-Click"

func TestUnsubscribeSetsItsHeaders(t *testing.T) {
	box, m := serveMail(t)
	for _, c := range []struct{ url, link, post string }{
		{"", "", ""},
		{"https://shop.test/leave?who=7&sig=a%2Fb", "<https://shop.test/leave?who=7&sig=a%2Fb>", oneClick},
		{"http://localhost:8080/leave/7", "<http://localhost:8080/leave/7>", oneClick},
		{"http://shop.test/leave/7", "<http://shop.test/leave/7>", ""},
		{"https://bücher.test/zoë", "<https://xn--bcher-kva.test/zo%C3%AB>", oneClick},
		{"mailto:leave@shop.test?subject=7", "<mailto:leave@shop.test?subject=7>", ""},
		// These must add neither a link nor a header.
		{"https://shop.test/7>, <https://other.test/", "<https://shop.test/7%3E,%20%3Chttps://other.test/>", oneClick},
		{"mailto:a@shop.test>,<https://other.test/", "<mailto:a@shop.test%3E,%3Chttps://other.test/>", ""},
		{"https://shop.test/7#\r\nBcc: a@b.c", "<https://shop.test/7#%20Bcc:%20a@b.c>", oneClick},
	} {
		own := map[string]string{"List-Id": "<news.shop.test>"}
		if _, err := m.Send(t.Context(), Message{To: hello.To, Text: "t", Unsubscribe: c.url, Headers: own}); err != nil {
			t.Errorf("%q: %v", c.url, err)
			continue
		}
		got := mailtest.Read(t, box.Mails[len(box.Mails)-1])
		if got.Get("List-Unsubscribe") != c.link || got.Get("List-Unsubscribe-Post") != c.post || got.Get("List-Id") != "<news.shop.test>" || got.Get("Bcc") != "" {
			t.Errorf("%q: %q", c.url, got.Header)
		}
		if len(own) != 1 {
			t.Errorf("%q: Send has changed the caller's headers: %q", c.url, own)
		}
	}
}

func TestWrongUnsubscribeURLs(t *testing.T) {
	box, m := serveMail(t)
	for _, url := range []string{
		"click here", " ", "/leave/7", "shop.test/leave", "https://", "mailto:", "ftp://shop.test/7", "<https://shop.test/7>",
		"https://shop.test/7\r\nBcc: a@b.c", "https://shop.test/?a\nBcc: a@b.c", "mailto:a@shop.test\rBcc: a@b.c",
	} {
		_, err := m.Send(t.Context(), Message{To: hello.To, Text: "t", Unsubscribe: url})
		if !heddle.IsNoRetry(err) || !strings.HasPrefix(err.Error(), "unsubscribe: ") {
			t.Errorf("%q: %v", url, err)
		}
	}
	if len(box.Hellos) > 0 {
		t.Error("the server was called")
	}
}

// An empty value conflicts too, because it would remove the header that Unsubscribe sets.
func TestUnsubscribeConflictsWithHeaders(t *testing.T) {
	_, m := serveMail(t)
	for _, headers := range []map[string]string{
		{"List-Unsubscribe": "<https://shop.test/8>"}, {"list-unsubscribe-post": oneClick}, {"List-Unsubscribe": ""}, {"LIST-UNSUBSCRIBE-POST": ""},
	} {
		_, err := m.Send(t.Context(), Message{To: hello.To, Text: "t", Unsubscribe: "https://shop.test/7", Headers: headers})
		if !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), "not both") {
			t.Errorf("%q: %v", headers, err)
		}
	}
}

func TestBinaryAttachments(t *testing.T) {
	box, m := serveMail(t)
	var everyByte []byte
	for b := range 256 {
		everyByte = append(everyByte, byte(b))
	}
	files := map[string][]byte{"all": everyByte, "zero": {0}, "latin1.txt": []byte("Zo\xeb\r\n.\r\n"), "large": slices.Repeat(everyByte, 1000)}
	msg := hello
	for _, name := range slices.Sorted(maps.Keys(files)) {
		msg.Attachments = append(msg.Attachments, Attachment{Name: name, Content: files[name]})
	}
	if _, err := m.Send(t.Context(), msg); err != nil {
		t.Fatal(err)
	}
	got := mailtest.Read(t, box.Mails[0]).Files
	for name, content := range files {
		if got[name].Content != string(content) {
			t.Errorf("%s has changed", name)
		}
	}
	if kind := got["latin1.txt"].Get("Content-Type"); strings.Contains(kind, "utf-8") {
		t.Errorf("a text that is not UTF-8 has the type %s", kind)
	}
	msg.Attachments = []Attachment{{Name: "empty.pdf"}}
	if _, err := m.Send(t.Context(), msg); !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), `attachments[0]: the content of "empty.pdf" is empty`) {
		t.Errorf("an empty attachment: %v", err)
	}
}

func TestAddressesBuiltByNetMail(t *testing.T) {
	box, m := serveMail(t)
	for name, want := range map[string]string{`René \ Co`: `René \ Co`, `A \ B`: `A \ B`, "Ann\r\nBerg": "Ann Berg", "Berg, Zoë": "Berg, Zoë", "": ""} {
		for _, address := range []string{"ann@b.c", "ann@b.c "} {
			to := (&mail.Address{Name: name, Address: address}).String()
			if _, err := m.Send(t.Context(), Message{To: []string{to}, Text: "t"}); err != nil {
				t.Fatal(err)
			}
			got, err := mail.ParseAddress(mailtest.Read(t, box.Mails[len(box.Mails)-1]).Get("To"))
			if err != nil || got.Name != want || got.Address != "ann@b.c" {
				t.Errorf("%s arrives as %v, %v", to, got, err)
			}
		}
	}
	_, err := m.Send(t.Context(), Message{From: "Tea, Inc. <a@b.c>", To: hello.To, Text: "t"})
	if err == nil || !strings.Contains(err.Error(), "comma in double quotes") {
		t.Errorf("unquoted comma: %v", err)
	}
}
