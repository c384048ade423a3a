package table

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
)

// split cuts delimited text into records, as RFC 4180 says. It also takes what
// encoding/csv refuses or misreads and people's files have: lines that end in a
// lone CR, quotation marks within a value that has none around it, and blanks
// before and after quoted values.
func split(in *bufio.Reader, delimiter byte, line int) iter.Seq2[record, error] {
	s := &splitter{in: in, delimiter: delimiter, line: line}
	return func(yield func(record, error) bool) {
		for {
			r, err := s.record()
			if errors.Is(err, io.EOF) {
				return
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

type splitter struct {
	in        *bufio.Reader
	delimiter byte
	line      int    // of the next byte
	size      int    // of the record so far
	cell      []byte // the one being read
}

// end tells what a byte or a cell was the last of.
type end int

const (
	more end = iota // the line goes on
	atLine
	atFile
)

// record reads one line or, if there are quoted line breaks, several. At the
// end of the file it returns io.EOF.
func (s *splitter) record() (record, error) {
	r := record{number: s.line}
	s.size = 0
	for {
		text, end, err := s.next(len(r.cells) + 1)
		if err != nil {
			return r, err
		}
		if end == atFile && len(r.cells) == 0 && text == "" {
			return r, io.EOF
		}
		r.cells = append(r.cells, text)
		if end != more {
			r.unended = end == atFile
			return r, nil
		}
	}
}

// next reads a cell, which is in the given column.
func (s *splitter) next(column int) (string, end, error) {
	s.cell = s.cell[:0]
	for {
		c, end, err := s.read()
		switch {
		case err != nil:
			return "", end, err
		case end != more || c == s.delimiter:
			return trim(string(s.cell)), end, nil
		case c == '"' && len(s.cell) == 0:
			return s.quoted(column)
		case c == ' ' && len(s.cell) == 0:
			continue // a blank before a quotation mark, or to be trimmed
		}
		s.cell = append(s.cell, c)
	}
}

// quoted reads the rest of a cell that began with a quotation mark.
func (s *splitter) quoted(column int) (string, end, error) {
	start := s.line
	for {
		c, end, err := s.read()
		switch {
		case errors.Is(err, errLong) || end == atFile:
			return "", end, fmt.Errorf("line %d, column %d: the quotation mark at the start of the value is never closed", start, column)
		case err != nil:
			return "", end, err
		case end == atLine:
			s.cell = append(s.cell, '\n')
			continue
		case c != '"':
			s.cell = append(s.cell, c)
			continue
		}
		// A second mark stands for one in the text; a single one ends it.
		c, end, err = s.read()
		if err == nil && end == more && c == '"' {
			s.cell = append(s.cell, '"')
			continue
		}
		for err == nil && end == more && c == ' ' && c != s.delimiter {
			c, end, err = s.read()
		}
		if err == nil && end == more && c != s.delimiter {
			err = fmt.Errorf("line %d, column %d: the value has text after its closing quotation mark; double each quotation mark within a quoted value", start, column)
		}
		return trim(string(s.cell)), end, err
	}
}

var errLong = errors.New("the row is too long")

// read returns the next byte. CR, LF and both together end a line.
func (s *splitter) read() (c byte, end end, err error) {
	c, err = s.in.ReadByte()
	if errors.Is(err, io.EOF) {
		return 0, atFile, nil
	}
	if err != nil {
		return 0, atFile, err
	}
	s.size++
	if s.size > maxRow {
		return 0, atFile, fmt.Errorf("line %d: %w: more than %d MiB", s.line, errLong, maxRow>>20)
	}
	if c != '\r' && c != '\n' {
		return c, more, nil
	}
	if c == '\r' {
		if next, err := s.in.Peek(1); err == nil && next[0] == '\n' {
			s.in.Discard(1)
		}
	}
	s.line++
	return 0, atLine, nil
}
