// Package keyfile reads and edits the text of the files that hold the keys for encrypting payloads. The SDK and
// the command line call it. Its errors quote nothing of a file, since any word there may be a secret. It starts no goroutine.
package keyfile

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/text/textfile"
)

// None is the name in the line "use" of a file whose keys only decrypt.
const None = "none"

const secretBytes = 32

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,32}$`)

// File is the content of a key file.
type File struct {
	// Secrets has the keys by their names.
	Secrets map[string][]byte
	// InUse is the name of the key that encrypts, or None.
	InUse string
	// LastKey is the name of the last key, which is the newest unless somebody has moved the lines.
	LastKey string
	// HashSecret is for the keys of UniqueByArgs. It may be nil.
	HashSecret []byte

	lines   []string
	useLine int // its index in lines
}

// New returns a file with one key, which is in use, and a secret for hashes.
func New(now time.Time) *File {
	f := &File{Secrets: map[string][]byte{}, HashSecret: randomBytes(secretBytes), useLine: 1}
	f.lines = []string{
		"# Keys for the payloads of Heddle. Keep this file secret, and keep a copy: the payloads cannot be decrypted without it.",
		"",
		"hash " + base64.StdEncoding.EncodeToString(f.HashSecret),
	}
	f.setInUse(f.AddKey(now))
	return f
}

// Parse reads the text of a file.
func Parse(text []byte) (*File, error) {
	f := &File{Secrets: map[string][]byte{}, lines: splitLines(text)}
	for i := range f.lines {
		if err := f.parseLine(i); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	switch {
	case len(f.Secrets) == 0:
		return nil, errors.New(`there is no key; create a key file with "heddle codec add-key FILE"`)
	case f.InUse == "":
		return nil, fmt.Errorf(`no line selects the encryption key; add "use NAME" with one of %s`, f.choices())
	case f.InUse != None && f.Secrets[f.InUse] == nil:
		return nil, fmt.Errorf("line %d: there is no key with the name given after \"use\"; use one of %s", f.useLine+1, f.choices())
	}
	return f, nil
}

// splitLines accepts the encodings and line breaks in which editors and shells save files.
func splitLines(text []byte) []string {
	plain := string(textfile.AsUTF8(text))
	plain = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(plain)
	return strings.Split(strings.TrimRight(plain, "\n"), "\n")
}

func (f *File) parseLine(index int) (err error) {
	line, _, _ := strings.Cut(f.lines[index], "#")
	switch words := strings.Fields(line); {
	case len(words) == 0:
	case words[0] == "use" && f.InUse != "", words[0] == "hash" && f.HashSecret != nil:
		return fmt.Errorf("an earlier line begins with %q too; keep only one of the two lines", words[0])
	case words[0] == "use" && len(words) == 2:
		f.InUse = words[1]
		f.useLine = index
	case words[0] == "hash" && len(words) == 2:
		f.HashSecret, err = parseSecret(words[1])
	case words[0] != "key" || len(words) != 3:
		return errors.New(`expected "key NAME SECRET", "use NAME" or "hash SECRET"; create a valid file with "heddle codec add-key FILE"`)
	case !validName.MatchString(words[1]) || words[1] == None:
		return errors.New(`the name of a key must be 1 to 32 letters, digits or characters of ._-, and not "none"`)
	case f.Secrets[words[1]] != nil:
		return errors.New("an earlier key has the same name; keep the one that encrypted your payloads")
	default:
		f.LastKey = words[1]
		f.Secrets[words[1]], err = parseSecret(words[2])
	}
	return err
}

func parseSecret(text string) ([]byte, error) {
	secret, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(secret) != secretBytes {
		return nil, fmt.Errorf("the secret is not %d bytes in base64; copy the whole line again", secretBytes)
	}
	return secret, nil
}

// choices lists what the line "use" may name.
func (f *File) choices() string {
	return strings.Join(append(slices.Sorted(maps.Keys(f.Secrets)), None), ", ")
}

// AddKey adds a new key, and returns its name. That has a random part, so that a payload from another file
// is reported as needing a missing key, and not as damaged.
func (f *File) AddKey(now time.Time) string {
	name := fmt.Sprintf("%s-%x", now.Format("20060102"), randomBytes(4))
	f.Secrets[name] = randomBytes(secretBytes)
	f.lines = append(f.lines, "key "+name+" "+base64.StdEncoding.EncodeToString(f.Secrets[name]))
	f.LastKey = name
	return name
}

// Use chooses the key that encrypts, or None.
func (f *File) Use(name string) error {
	if name != None && f.Secrets[name] == nil {
		return fmt.Errorf("there is no key %q; use one of %s", name, f.choices())
	}
	f.setInUse(name)
	return nil
}

func (f *File) setInUse(name string) {
	f.InUse = name
	f.lines[f.useLine] = "use " + name
}

// Text returns the file with its comments.
func (f *File) Text() []byte { return []byte(strings.Join(f.lines, "\n") + "\n") }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}
