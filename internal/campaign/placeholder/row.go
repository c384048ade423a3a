package placeholder

import (
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// File is a file that the mail of one row attaches.
type File struct {
	Name    string `json:"name"`
	Content []byte `json:"base64"`
	// Cells are those that have chosen the file, by Ref.Cell.
	Cells []string `json:"cells,omitempty"`
}

// A template takes the name and the content of a row's file like cells, from columns that begin like this.
const (
	fileName    = "!name "
	fileContent = "!file "
)

// FilePlaceholders returns the placeholders for the name and the content of the file that has this key in Call.Files.
func FilePlaceholders(key string) (name, content string) {
	return "${row." + strconv.Quote(fileName+key) + "}", "${row." + strconv.Quote(fileContent+key) + "}"
}

// FileKey returns the key of the file that a placeholder of FilePlaceholders is about, or "" for any other.
func (r *Ref) FileKey() string {
	for _, prefix := range []string{fileName, fileContent} {
		if key, isFile := strings.CutPrefix(r.Field, prefix); isFile && r.Source == Row {
			return key
		}
	}
	return ""
}

// Cells returns the call's row together with the names and contents of its files.
func (c Call) Cells() map[string]string {
	if len(c.Files) == 0 {
		return c.Row
	}
	cells := map[string]string{}
	maps.Copy(cells, c.Row)
	for key, file := range c.Files {
		cells[fileName+key], cells[fileContent+key] = file.Name, base64.StdEncoding.EncodeToString(file.Content)
	}
	return cells
}

// CountFields are the fields of an entry with rows as a whole. Any other field is one of a row's result.
var CountFields = []string{"rows", "succeeded", "failed"}

// ReadsRow reports whether a placeholder reads the result of the same row in an earlier entry.
func (c Call) ReadsRow(r *Ref) bool {
	_, hasRows := c.Results[r.Source]
	return hasRows && !slices.Contains(CountFields, r.Field)
}
