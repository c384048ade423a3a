package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/text/textfile"
)

// Each line with words is either a token or a fault that names the line. A token keeps its rights when it is written again.
func FuzzParseTokens(f *testing.F) {
	for _, text := range []string{
		"", "# none\n\n", "ada admin $", "\ufeffada admin $\r\n\ufeffweb submitter $ # the shop\r\n", "\xff\xfea\x00 \x00b\x00\n\x00",
		"web submitter $ queues=shop,shop-* tenant=a%20%23%25%C2%A0b expires=2030-01-31",
		"w worker $ expires=2030-01-31T12:00:00.5+02:00\nw worker $\nw worker $",
		"ada admin $ queues=a\nw worker $ tenant=a\nv viewer $ queues=%\nv viewer $ tenant=a tenant=b\nv king $\nv viewer heddle_SECRET\nv",
		"ada admin $ expires=9999-12-31T23:59:59-05:00", "ada admin $ expires=0000-01-01T00:00:00+01:00", "ada admin $ expires=0001-01-01T00:00:00.5Z",
	} {
		f.Add([]byte(strings.ReplaceAll(text, "$", hashPrefix+strings.Repeat("aB", 32))))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		tokens, err := ParseTokens(text)
		var faults []string
		if err != nil {
			faults = strings.Split(err.Error(), "\n")
		}
		for i, line := range strings.Split(string(textfile.AsUTF8(text)), "\n") {
			line, _, _ = strings.Cut(line, "#")
			switch words := strings.Fields(line); {
			case len(words) == 0:
			case len(tokens) > 0 && tokens[0].LineNumber == i+1:
				checkTokenOfWords(t, tokens[0], words)
				checkTokenIsWrittenAsRead(t, tokens[0])
				tokens = tokens[1:]
			case len(faults) > 0 && strings.HasPrefix(faults[0], fmt.Sprintf("line %d: ", i+1)):
				faults = faults[1:]
			default:
				t.Fatalf("line %d is neither a token nor a fault: %v", i+1, err)
			}
		}
		if len(tokens)+len(faults) > 0 {
			t.Fatalf("the tokens %v and the faults %q belong to no line", tokens, faults)
		}
	})
}

// checkTokenOfWords fails if a token lacks something that its line says, such as a word that limits it.
func checkTokenOfWords(t *testing.T, token Token, words []string) {
	t.Helper()
	if token.Name != words[0] || token.Role.String() != words[1] || fmt.Sprintf("%s%x", hashPrefix, token.hash) != strings.ToLower(words[2]) {
		t.Fatalf("%q is read as %+v", words, token)
	}
	limits := []bool{token.Scope.Queues() != nil, token.Scope.Tenant() != "", !token.Expires.IsZero()}
	limits = slices.DeleteFunc(limits, func(isSet bool) bool { return !isSet })
	if len(limits) != len(words)-3 {
		t.Fatalf("%q is read with %d limits: %+v", words, len(limits), token)
	}
}

// checkTokenIsWrittenAsRead fails if a token changes on its way through a file, or to another engine.
func checkTokenIsWrittenAsRead(t *testing.T, token Token) {
	t.Helper()
	again, err := ParseTokens([]byte(token.Line()))
	if err != nil || len(again) != 1 {
		t.Fatalf("%q is read as %v: %v", token.Line(), again, err)
	}
	got := again[0]
	sameExpiry := got.Expires.IsZero() == token.Expires.IsZero() && got.Expires.Sub(token.Expires).Abs() < time.Second
	got.Expires, got.LineNumber = token.Expires, token.LineNumber
	if got != token || !sameExpiry {
		t.Fatalf("%q is read as %+v, want %+v", token.Line(), again[0], token)
	}
	word := rightsWord(Caller{Role: token.Role, Scope: token.Scope})
	if role, scope := parseRightsWord(word); role != token.Role || scope != token.Scope {
		t.Fatalf("another engine reads %q as %v %v", word, role, scope)
	}
}

func FuzzScopeRoundTrip(f *testing.F) {
	f.Add("queues=shop,shop-* tenant=acme%20ltd")
	f.Fuzz(func(t *testing.T, text string) {
		scope, err := ParseScope(text)
		if err != nil {
			return
		}
		if again, err := ParseScope(scope.String()); err != nil || again != scope {
			t.Errorf("%q: %q is read back as %q, %v", text, scope, again, err)
		}
	})
}
