package workfile

import (
	"bufio"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
)

// spool keeps lines of JSON in a temporary file. What was checked is then what is submitted, even if somebody
// saves the list in between.
type spool struct {
	file *os.File
	out  *bufio.Writer
}

func (s *spool) add(line []byte) error {
	if s.file == nil {
		f, err := os.CreateTemp("", "heddle-rows-")
		if err != nil {
			return fmt.Errorf("write the rows to a temporary file: %w", err)
		}
		s.file, s.out = f, bufio.NewWriterSize(f, 64<<10)
		_ = os.Remove(f.Name()) // so that not even a kill leaves it behind; Windows refuses that
	}
	_, err := s.out.Write(append(line, '\n'))
	return err
}

// reader returns a function that reads the next line, from the first one on. After the last it returns io.EOF.
func (s *spool) reader() func(into any) error {
	if s.file == nil {
		return func(any) error { return io.EOF }
	}
	if err := s.out.Flush(); err != nil {
		return func(any) error { return fmt.Errorf("write the rows to a temporary file: %w", err) }
	}
	lines := jsontext.NewDecoder(bufio.NewReaderSize(io.NewSectionReader(s.file, 0, math.MaxInt64), 64<<10), jsontext.AllowDuplicateNames(true))
	return func(into any) error { return json.UnmarshalDecode(lines, into) }
}

func (s *spool) close() {
	if s.file != nil && !errors.Is(s.file.Close(), os.ErrClosed) {
		_ = os.Remove(s.file.Name())
	}
}
