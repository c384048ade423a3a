package main

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"
	"unicode/utf8"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

// maxArgsColumns is how many columns the fields of arguments may take. Arguments that would need more stay in one cell.
const maxArgsColumns = 250

// jobSummary returns what distinguishes a job from others of its kind: its unique key, and the start of its arguments.
func jobSummary(j *heddlev1.Job) string {
	const maxRunes = 60
	key := cmp.Or(j.GetUnique(), j.GetWorkflowUnique())
	if j.GetName() == "" && j.GetUnique() != "" { // the key is shown as its name
		key = ""
	}
	text := []rune(strings.TrimSpace(key + " " + builtin.ShownArgs(j.GetArgsStart())))
	if len(text) > maxRunes {
		return string(text[:maxRunes]) + "..."
	}
	return string(text)
}

// argsTable has the arguments of jobs as columns, such as args.to, in the order in which they appear.
type argsTable struct {
	names       []string
	columnIndex map[string]int
	cells       map[*heddlev1.Job][]argsCell
}

type argsCell struct{ column, text string }

func newArgsTable(jobs []*heddlev1.Job) *argsTable {
	t := &argsTable{columnIndex: map[string]int{}, cells: map[*heddlev1.Job][]argsCell{}}
	for _, j := range jobs {
		var compact bytes.Buffer
		switch {
		case len(j.GetArgs()) == 0:
		case json.Compact(&compact, j.GetArgs()) != nil || !utf8.Valid(j.GetArgs()):
			t.add(j, []argsCell{{"args_base64", base64.StdEncoding.EncodeToString(j.GetArgs())}})
		default:
			cells := flatten("args", compact.Bytes(), 0)
			if !t.hasColumnsFor(cells) {
				cells = []argsCell{{"args", compact.String()}}
			}
			t.add(j, cells)
		}
	}
	return t
}

// hasColumnsFor reports whether each cell can have a column of its own, within maxArgsColumns.
func (t *argsTable) hasColumnsFor(cells []argsCell) bool {
	fieldColumns := len(t.names)
	for _, column := range []string{"args", "args_base64"} {
		if _, ok := t.columnIndex[column]; ok {
			fieldColumns--
		}
	}
	taken := map[string]bool{}
	for _, c := range cells {
		if taken[c.column] {
			return false
		}
		taken[c.column] = true
		if _, ok := t.columnIndex[c.column]; !ok && c.column != "args" {
			fieldColumns++
		}
	}
	return fieldColumns <= maxArgsColumns
}

func (t *argsTable) add(j *heddlev1.Job, cells []argsCell) {
	t.cells[j] = cells
	for _, c := range cells {
		if _, ok := t.columnIndex[c.column]; !ok {
			t.columnIndex[c.column] = len(t.names)
			t.names = append(t.names, c.column)
		}
	}
}

func (t *argsTable) rowOf(j *heddlev1.Job) []string {
	row := make([]string, len(t.names))
	for _, c := range t.cells[j] {
		row[t.columnIndex[c.column]] = c.text
	}
	return row
}

// flatten returns a cell for each field of valid JSON, down to three levels. Texts lose their quotes, and null is empty.
func flatten(column string, value []byte, depth int) (cells []argsCell) {
	isEmptyField := depth > 0 && string(value) == "{}"
	if value[0] != '{' || depth == 3 || isEmptyField {
		var text string
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		return []argsCell{{column, text}}
	}
	dec := json.NewDecoder(bytes.NewReader(value))
	for _, err := dec.Token(); err == nil && dec.More(); {
		key, _ := dec.Token()
		name, _ := key.(string)
		var field json.RawMessage
		err = dec.Decode(&field)
		if err == nil {
			cells = append(cells, flatten(column+"."+name, field, depth+1)...)
		}
	}
	return cells
}
