package table

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"
)

// workbook is an .xlsx file: a zip archive of XML parts (ECMA-376). It is read
// here, not with a library, because those that stream the rows do not tell
// which cells are dates, or lose rows of a damaged file without a word.
type workbook struct {
	parts  map[string]*zip.File // by name in lower case: not all programs agree on it
	sheets []*sheet
	texts  texts
	styles []style
	// from1904 tells that dates count from 1904, as on old Macs.
	from1904 bool
	// stale tells that no program has calculated the formulas.
	stale bool
}

// openWorkbook finds the sheet and the header.
func openWorkbook(file io.ReaderAt, size int64, o Options) (iter.Seq2[Row, error], error) {
	b, err := newWorkbook(file, size)
	if err != nil {
		return nil, err
	}
	s, h, err := b.find(o)
	if err != nil {
		return nil, err
	}
	return h.rows(s.below(h)), nil
}

func newWorkbook(file io.ReaderAt, size int64) (*workbook, error) {
	archive, err := zip.NewReader(file, size)
	if err != nil {
		return nil, fmt.Errorf("the workbook is damaged, or the file is truncated: %w", err)
	}
	b := &workbook{parts: map[string]*zip.File{}}
	for _, f := range archive.File {
		b.parts[partName(f.Name)] = f
	}
	if b.parts["_rels/.rels"] == nil {
		return nil, b.notAWorkbook()
	}
	root, err := b.related("", "/officeDocument")
	switch {
	case err != nil:
		return nil, fmt.Errorf("the workbook is damaged: %w", err)
	case len(root) == 0 || strings.HasPrefix(root[0].part, "word/") || strings.HasPrefix(root[0].part, "ppt/"):
		return nil, b.notAWorkbook()
	}
	if strings.HasSuffix(root[0].part, ".bin") {
		return nil, errors.New("this is a binary Excel workbook (.xlsb); save it as .xlsx")
	}
	if err := b.open(root[0].part); err != nil {
		return nil, fmt.Errorf("the workbook is damaged: %w", err)
	}
	return b, nil
}

// open reads the list of the sheets and what they share.
func (b *workbook) open(main string) error {
	var book struct {
		Properties struct {
			From1904 string `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad string `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			// Its namespace depends on the program: r:id.
			Attrs []xml.Attr `xml:",any,attr"`
		} `xml:"sheets>sheet"`
	}
	if err := b.decode(main, &book); err != nil {
		return err
	}
	b.from1904, b.stale = isTrue(book.Properties.From1904), isTrue(book.Calculation.OnLoad)
	worksheets, err := b.related(main, "/worksheet")
	if err != nil {
		return err
	}
	for _, s := range book.Sheets {
		for _, r := range worksheets {
			for _, a := range s.Attrs {
				if a.Name.Local == "id" && a.Value == r.ID {
					b.sheets = append(b.sheets, &sheet{book: b, name: s.Name, hidden: s.State != "" && s.State != "visible", part: r.part})
				}
			}
		}
	}
	for _, shared := range []struct {
		kind string
		read func(part string) error
	}{{"/styles", b.readStyles}, {"/sharedStrings", b.readTexts}} {
		found, err := b.related(main, shared.kind)
		if err != nil {
			return err
		}
		for _, r := range found {
			if err := shared.read(r.part); err != nil {
				return err
			}
		}
	}
	return nil
}

// relationship says which part belongs to another, and what it is.
type relationship struct {
	ID     string `xml:"Id,attr"`
	Type   string `xml:"Type,attr"`
	Target string `xml:"Target,attr"`

	part string
}

// related returns the parts of a kind that belong to a part, or to the whole
// archive (""). The kind is the end of a type, whose beginning depends on the
// edition of the standard.
func (b *workbook) related(part, kind string) (found []relationship, err error) {
	var all struct {
		Relationships []relationship `xml:"Relationship"`
	}
	dir, name := path.Split(part)
	if err := b.decode(dir+"_rels/"+name+".rels", &all); err != nil {
		return nil, err
	}
	for _, r := range all.Relationships {
		if !strings.HasSuffix(r.Type, kind) {
			continue
		}
		r.part = partName(r.Target)
		if !strings.HasPrefix(r.Target, "/") {
			r.part = partName(path.Join(dir, r.Target))
		}
		found = append(found, r)
	}
	return found, nil
}

func partName(name string) string {
	return strings.ToLower(strings.TrimPrefix(strings.ReplaceAll(name, `\`, "/"), "/"))
}

// declaration finds the encoding that an XML part names.
var declaration = regexp.MustCompile(`^<\?xml[^>]*encoding=["']([^"']+)`)

// part returns the text of a part in UTF-8.
func (b *workbook) part(name string) (io.ReadCloser, error) {
	f := b.parts[partName(name)]
	if f == nil {
		return nil, fmt.Errorf("%s is missing", name)
	}
	file, err := f.Open()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	in := bufio.NewReader(file)
	start, _ := in.Peek(100) // reading on returns the error again
	var encoding string
	// A declaration that can be read as ASCII is not UTF-16, whatever it says.
	if m := declaration.FindSubmatch(start); m != nil && !bytes.HasPrefix(bytes.ToLower(m[1]), []byte("utf")) {
		encoding = string(m[1])
	}
	in, err = decode(in, encoding)
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return struct {
		io.Reader
		io.Closer
	}{in, file}, nil
}

// newDecoder reads the XML of a part, which is in UTF-8 by now.
func newDecoder(in io.Reader) *xml.Decoder {
	d := xml.NewDecoder(in)
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return d
}

func (b *workbook) decode(part string, into any) error {
	in, err := b.part(part)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := newDecoder(in).Decode(into); err != nil {
		return fmt.Errorf("%s: %w", part, err)
	}
	return nil
}

func isTrue(s string) bool { return s == "1" || s == "true" }

// find returns the sheet with the table, and its header.
func (b *workbook) find(o Options) (*sheet, *header, error) {
	var names []string
	var found *sheet
	var h *header
	var errs []error
	for _, s := range b.sheets {
		names = append(names, s.name)
		if o.Sheet != "" && plain(s.name) != plain(o.Sheet) || o.Sheet == "" && s.hidden {
			continue
		}
		its, err := s.header(o)
		switch {
		case errors.Is(err, errEmpty):
		case err != nil:
			errs = append(errs, fmt.Errorf("sheet %q: %w", s.name, err))
		case found != nil:
			return nil, nil, fmt.Errorf("the sheets %q and %q could both hold the table; set the \"sheet\" option to choose one", found.name, s.name)
		default:
			found, h = s, its
		}
	}
	switch {
	case found != nil:
		return found, h, nil
	case len(errs) > 0:
		return nil, nil, errors.Join(errs...)
	case o.Sheet != "":
		return nil, nil, fmt.Errorf("the sheet %q is missing or empty; the sheets are %s", o.Sheet, list(names))
	}
	if at := slices.IndexFunc(b.sheets, func(s *sheet) bool { return s.hidden }); at >= 0 {
		return nil, nil, fmt.Errorf("the visible sheets are empty; to read a hidden one such as %q, set the \"sheet\" option", b.sheets[at].name)
	}
	return nil, nil, errEmpty
}
