package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	unpack = "; unpack it first"
	resave = "; save the table as .xlsx or CSV"
)

// foreign lists the files that people take for tables, by their first bytes.
var foreign = []struct{ start, is string }{
	{"\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1", "an old Excel workbook (.xls) or one with a password; save it as .xlsx without a password"},
	{"\x1F\x8B", "compressed with gzip" + unpack},
	{"BZh91AY&SY", "compressed with bzip2" + unpack},
	{"\xFD7zXZ\x00", "compressed with xz" + unpack},
	{"\x28\xB5\x2F\xFD", "compressed with zstd" + unpack},
	{"7z\xBC\xAF\x27\x1C", "a 7z archive" + unpack},
	{"Rar!\x1A\x07", "a RAR archive" + unpack},
	{"PK\x05\x06", "an empty zip archive" + resave},
	{"%PDF-", "a PDF document" + resave},
	{`{\rtf`, "a document in Rich Text Format" + resave},
	{"BEGIN:VCARD", "a vCard file; export the contacts as CSV"},
	{"PAR1\x15", "a Parquet file" + resave},
	{"SQLite format 3\x00", "an SQLite database" + resave},
}

// refuseForeign names the format of a file that is not read here.
func refuseForeign(start []byte) error {
	for _, f := range foreign {
		if bytes.HasPrefix(start, []byte(f.start)) {
			return errors.New("this is " + f.is)
		}
	}
	return nil
}

// notAWorkbook names what else a zip archive is.
func (b *workbook) notAWorkbook() error {
	var names []string
	for _, f := range b.parts {
		if !f.FileInfo().IsDir() {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	switch {
	case b.parts["mimetype"] != nil && b.parts["content.xml"] != nil:
		return errors.New("this is an OpenDocument file (.ods)" + resave)
	case slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".iwa") }):
		return errors.New("this is an Apple Numbers file; export the table as .xlsx or CSV")
	case b.parts["word/document.xml"] != nil:
		return errors.New("this is a Word document" + resave)
	case b.parts["xl/workbook.xml"] != nil:
		return errors.New("the workbook is damaged: _rels/.rels is missing, or does not name the workbook")
	}
	return fmt.Errorf("this is a zip archive with %s, not an Excel workbook%s", list(names), unpack)
}

var (
	// bracketedName is a first column such as <DATE> or {{email}}, which only
	// looks like XML or JSON.
	bracketedName = regexp.MustCompile(`^(<[^<>=?!/\r\n]+>|\{\{?[^{}:"\r\n]+\}\}?)[,;\t|]`)
	htmlStart     = regexp.MustCompile(`(?i)^<(html|head|body|table)\b`)
)

// jsonBelow returns the number of the line at which JSON Lines begin, if the
// lines before it are of the given kind. Otherwise it returns 0.
func jsonBelow(sample []byte, above func(line []byte) bool) int {
	for number := 1; len(sample) > 0 && number <= headRows; number++ {
		size, line, _ := splitLines(sample, true) // it has no errors
		sample, line = sample[size:], bytes.TrimSpace(line)
		switch {
		case bytes.HasPrefix(line, []byte("{")) && json.Valid(line):
			return number
		case len(line) > 0 && !above(line):
			return 0
		}
	}
	return 0
}

func isComment(line []byte) bool {
	return bytes.HasPrefix(line, []byte("#")) || bytes.HasPrefix(line, []byte("//"))
}

// isTitle takes any line, for a text in which no header was found.
func isTitle([]byte) bool { return true }

func errJSONBelow(line int) error {
	return fmt.Errorf("the JSON Lines data starts on line %d, below other text; remove the lines above it, since JSON has no comments", line)
}
