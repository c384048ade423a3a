package tokenfile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/heddle-io/heddle/engine/access"
)

func TestAFileInUTF16IsReadAndChanged(t *testing.T) {
	text := "\ufeffweb submitter sha256:" + strings.Repeat("ab", 32) + " queues=shop # Zoë's\r\n"
	saved, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(text)))
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*File) (secret, line string, err error){
		"create": func(f *File) (string, string, error) {
			return Create(f.path, access.Token{Name: "ada", Role: access.Admin})
		},
		"rotate": func(f *File) (string, string, error) { return f.Rotate(f.Tokens[0], time.Now(), time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "tokens")
			if err := os.WriteFile(path, saved, 0o600); err != nil {
				t.Fatal(err)
			}
			before, err := Read(path)
			if err != nil {
				t.Fatal(err)
			}
			_, line, err := change(before)
			if err != nil {
				t.Fatal(err)
			}
			after, err := Read(path)
			if err != nil {
				t.Fatal(err)
			}
			if len(after.Tokens) != 2 || after.Tokens[0].Scope.String() != "queues=shop" || !strings.HasSuffix(after.saved, "# Zoë's\r\n"+line+"\r\n") {
				t.Errorf("the file is now %q", after.saved)
			}
		})
	}
}
