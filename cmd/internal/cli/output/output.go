// Package output prints results: as tables for people, as JSON and CSV for programs. What users
// wrote is printed as text, and cannot control the terminal.
package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/term"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Format is how results are printed.
type Format string

const (
	Table Format = "table"
	JSON  Format = "json"
	CSV   Format = "csv"
)

// Formats are all of them.
var Formats = []Format{Table, JSON, CSV}

// Screen is where results go.
type Screen struct {
	io.Writer
	Width int  // in columns; 0 if nothing is to be cut
	Color bool // of the states
}

// NewScreen finds out whether a writer is a terminal, and how wide it is.
func NewScreen(w io.Writer, env func(string) string) Screen {
	s := Screen{Writer: w}
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return s
	}
	s.Color = env("NO_COLOR") == "" && env("TERM") != "dumb" && useEscapes(f)
	if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
		s.Width = width
	} else if columns, err := strconv.Atoi(env("COLUMNS")); err == nil && columns > 0 {
		s.Width = columns
	} else {
		s.Width = 80
	}
	return s
}

// Message prints an answer of the API as one JSON document. Fields that are not set have their
// default, so that a program finds them.
func (s Screen) Message(m proto.Message) error {
	text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := json.Indent(&out, text, "", "  "); err != nil { // its own spaces differ from build to build
		return err
	}
	out.WriteByte('\n')
	_, err = out.WriteTo(s)
	return err
}

// Messages prints several answers as one JSON array.
func (s Screen) Messages(all []proto.Message) error {
	texts := make([]json.RawMessage, len(all))
	for i, m := range all {
		var err error
		texts[i], err = (protojson.MarshalOptions{EmitDefaultValues: true}).Marshal(m)
		if err != nil {
			return err
		}
	}
	enc := json.NewEncoder(s)
	enc.SetIndent("", "  ")
	return enc.Encode(texts)
}

// CSV prints rows below the names of their columns, which begin with lower-case letters.
func (s Screen) CSV(columns []string, rows [][]string) error {
	w := NewCSVWriter(s)
	_ = w.Write(columns) // Flush returns the error
	for _, row := range rows {
		_ = w.Write(row)
	}
	return w.Flush()
}

// Line prints a line of text.
func (s Screen) Line(format string, args ...any) error {
	_, err := fmt.Fprintln(s, Plain(fmt.Sprintf(format, args...)))
	return err
}

// Plain returns a text on one line and without characters that control the terminal.
func Plain(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case controls(r) || r == 0x200e || r == 0x200f:
			return '\uFFFD' // also what changes the direction of the text
		}
		return r
	}, text)
}
