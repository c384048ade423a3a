package table

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// texts are the strings that the cells of a workbook refer to by number. Pages
// of them make a million strings need little more room than their letters.
type texts struct {
	pages []page
	count int
	bytes int
}

type page struct {
	all  string
	ends []int32
}

const (
	pageTexts = 256
	// maxTexts bounds them, in bytes.
	maxTexts = 1 << 30
)

func (t *texts) get(number string) (string, error) {
	i, err := strconv.Atoi(number)
	if err != nil || i < 0 || i >= t.count {
		return "", fmt.Errorf("the workbook is damaged: it has no shared string %q", number)
	}
	p, i := t.pages[i/pageTexts], i%pageTexts
	start := int32(0)
	if i > 0 {
		start = p.ends[i-1]
	}
	return p.all[start:p.ends[i]], nil
}

func (b *workbook) readTexts(part string) error {
	in, err := b.part(part)
	if err != nil {
		return err
	}
	defer in.Close()
	d := newDecoder(in)
	var all []byte // of the page that is being filled
	var ends []int32
	turn := func() {
		b.texts.pages = append(b.texts.pages, page{all: string(all), ends: slices.Clone(ends)})
		b.texts.count += len(ends)
		b.texts.bytes += len(all)
		all, ends = all[:0], ends[:0]
	}
	for {
		token, err := d.RawToken()
		if errors.Is(err, io.EOF) {
			turn()
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		if start, ok := token.(xml.StartElement); !ok || start.Name.Local != "si" {
			continue
		}
		all, err = appendText(all, d, "si")
		if err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		if b.texts.bytes+len(all) > maxTexts {
			return fmt.Errorf("the workbook has more than %d MiB of text; save the sheet as CSV", maxTexts>>20)
		}
		ends = append(ends, int32(len(all)))
		if len(ends) == pageTexts {
			turn()
		}
	}
}

// appendText adds the text within an element that has begun. It may be in
// pieces, each with a format of its own. A guide to its pronunciation (rPh) is
// no part of it.
func appendText(to []byte, d *xml.Decoder, element string) ([]byte, error) {
	var inText, inGuide bool
	for {
		token, err := d.RawToken()
		if err != nil {
			return to, unexpected(err)
		}
		switch t := token.(type) {
		case xml.StartElement:
			inText, inGuide = t.Name.Local == "t", inGuide || t.Name.Local == "rPh"
		case xml.CharData:
			if inText && !inGuide {
				to = append(to, t...)
			}
		case xml.EndElement:
			inText = false
			switch t.Name.Local {
			case "rPh":
				inGuide = false
			case element:
				return to, nil
			}
		}
	}
}

// unexpected is the error of a part that ends too early.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

var escape = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

// unescape replaces what a workbook writes for characters that XML does not
// allow: _x000D_ is a CR.
func unescape(s string) string {
	if !strings.Contains(s, "_x") {
		return s
	}
	s = escape.ReplaceAllStringFunc(s, func(e string) string {
		n, _ := strconv.ParseUint(e[2:6], 16, 16) // the pattern makes sure
		return string(rune(n))
	})
	return strings.ReplaceAll(s, "\r\n", "\n")
}
