// Package textfile reads text files as editors and shells save them.
package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// AsUTF8 decodes a file, and drops the byte order marks at the beginnings of its lines. It does without
// golang.org/x/text, because package sdk imports this one and must not carry the encodings.
func AsUTF8(file []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(file) < 2:
	case file[0] == 0xFF && file[1] == 0xFE, file[0] != 0 && file[1] == 0:
		order = binary.LittleEndian
	case file[0] == 0xFE && file[1] == 0xFF, file[0] == 0:
		order = binary.BigEndian
	}
	if order != nil {
		units := make([]uint16, len(file)/2)
		for i := range units {
			units[i] = order.Uint16(file[2*i:])
		}
		file = []byte(string(utf16.Decode(units)))
	}
	return bytes.ReplaceAll(bytes.TrimPrefix(file, []byte("\uFEFF")), []byte("\n\uFEFF"), []byte("\n"))
}
