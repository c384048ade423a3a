package heddle

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// checkNotRenamed returns an error if stored JSON has a field that the type lacks, and the type has a field that
// the JSON lacks. That looks like a rename. Either alone is a field that was removed or added, which does no harm.
func checkNotRenamed(stored []byte, t reflect.Type) error {
	return typedJSON{stored, t}.Renamed(nil)
}

// fieldGaps are the differences between the fields of stored JSON and those of a Go type.
type fieldGaps struct {
	// Both lists have paths such as "customer.name", each once.
	extra   []string // only in the JSON, with a value that is not blank
	missing []string // only in the type
	stored  []byte
	goType  reflect.Type
	// hasUnknownKey is true if a key is only in the JSON, even with a blank value.
	hasUnknownKey bool
	// blankExtra has the paths that are only in the JSON, with a blank value.
	blankExtra []string
}

func compareWithType(stored []byte, t reflect.Type) *fieldGaps {
	var value any
	d := json.NewDecoder(bytes.NewReader(stored))
	d.UseNumber()
	_ = d.Decode(&value) // if stored is empty, value stays nil
	g := &fieldGaps{stored: stored, goType: t}
	g.compare(value, t, "")
	return g
}

// Renamed is checkNotRenamed, but ignores the gaps that the first read of the value already had. first may be nil.
func (g *fieldGaps) Renamed(first *heddlev1.FieldGaps) error {
	newMissing := slices.IndexFunc(g.missing, func(path string) bool { return !slices.Contains(first.GetMissing(), path) })
	if newMissing < 0 {
		return nil
	}
	if dropped := g.Dropped(first); dropped != "" {
		return &renamedError{from: dropped, to: g.missing[newMissing]}
	}
	return nil
}

// Dropped returns the path of a value that only the JSON has, unless the first read already had that gap. It returns "" if there is none.
func (g *fieldGaps) Dropped(first *heddlev1.FieldGaps) string {
	if len(g.extra) == 0 || first.GetTooMany() {
		return ""
	}
	harmless := slices.Concat(first.GetExtra(), g.ownExtras())
	for _, path := range g.extra {
		if !slices.Contains(harmless, path) {
			return path
		}
	}
	return ""
}

// withoutOwnExtras removes the paths of ownExtras from a list, in place.
func (g *fieldGaps) withoutOwnExtras(paths []string) []string {
	if len(paths) == 0 {
		return nil
	}
	written := g.ownExtras()
	return slices.DeleteFunc(paths, func(path string) bool { return slices.Contains(written, path) })
}

// ownExtras returns the paths of the values that the type writes without having a field for them, by a MarshalJSON of its own.
func (g *fieldGaps) ownExtras() []string {
	value := reflect.New(g.goType).Interface()
	if json.Unmarshal(g.stored, value) != nil {
		return nil
	}
	written, err := json.Marshal(value)
	if err != nil {
		return nil
	}
	return compareWithType(written, g.goType).extra
}

// renamedError names a field that seems to have been renamed.
type renamedError struct{ from, to string }

func (e *renamedError) Error() string {
	return fmt.Sprintf("the stored field %q is not in the type, and the type's field %q has no stored value, which suggests a renamed field", e.from, e.to)
}

// All returns the gaps as a flow stores them. If a sender's fields are too many or too long for that, it only says so.
func (g *fieldGaps) All() *heddlev1.FieldGaps {
	gaps := &heddlev1.FieldGaps{Extra: g.extra, Missing: g.missing}
	if len(g.extra) == maxPaths || len(g.missing) == maxPaths || proto.Size(gaps) > flow.NotesBytes/4 {
		return &heddlev1.FieldGaps{TooMany: true}
	}
	return gaps
}

// maxPaths bounds each list of a fieldGaps.
const maxPaths = 200

// appendPath adds a path to such a list, without its leading dot, unless the list has it or is full.
func appendPath(paths []string, path string) []string {
	if len(paths) == maxPaths || slices.Contains(paths, path[1:]) {
		return paths
	}
	return append(paths, path[1:])
}

func (g *fieldGaps) compare(value any, t reflect.Type, path string) {
	t = elemType(t)
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return // the type decodes itself, so its fields say nothing
	}
	switch value := value.(type) {
	case []any:
		if t.Kind() == reflect.Slice || t.Kind() == reflect.Array {
			for _, item := range value {
				g.compare(item, t.Elem(), path)
			}
		}
	case map[string]any:
		if t.Kind() == reflect.Struct {
			g.compareFields(value, t, path)
		} else if t.Kind() == reflect.Map {
			for _, item := range value {
				g.compare(item, t.Elem(), path)
			}
		}
	}
}

func (g *fieldGaps) compareFields(object map[string]any, t reflect.Type, path string) {
	fields := fieldsOf(t)
	filled := make([]bool, len(fields))
	for _, key := range slices.Sorted(maps.Keys(object)) {
		i := slices.IndexFunc(fields, func(field reflect.StructField) bool { return field.Name == key })
		if i < 0 {
			i = slices.IndexFunc(fields, func(field reflect.StructField) bool { return strings.EqualFold(field.Name, key) })
		}
		g.hasUnknownKey = g.hasUnknownKey || i < 0
		if i >= 0 {
			filled[i] = true
			g.compare(object[key], fields[i].Type, path+"."+key)
		} else if !isBlank(object[key]) {
			g.extra = appendPath(g.extra, path+"."+key)
		} else {
			g.blankExtra = appendPath(g.blankExtra, path+"."+key)
		}
	}
	for i, field := range fields {
		if !filled[i] {
			g.missing = appendPath(g.missing, path+"."+field.Name)
		}
	}
}

// fieldCache has the result of jsonFields for each struct, since every round of a flow compares all its stored values again.
var fieldCache sync.Map

func fieldsOf(t reflect.Type) []reflect.StructField {
	fields, known := fieldCache.Load(t)
	if !known {
		fields, _ = fieldCache.LoadOrStore(t, jsonFields(t, nil))
	}
	return fields.([]reflect.StructField)
}

// jsonFields lists the fields of a struct under the names that encoding/json reads, with those of embedded structs.
// outer are the structs that embed it.
func jsonFields(t reflect.Type, outer []reflect.Type) []reflect.StructField {
	var own, promoted []reflect.StructField
	for i := range t.NumField() {
		field := t.Field(i)
		tag := field.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		inner := elemType(field.Type)
		embedded := field.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case tag == "-":
		case embedded && name == "":
			if !slices.Contains(outer, inner) {
				promoted = append(promoted, jsonFields(inner, append(outer, t))...)
			}
		case embedded || field.IsExported():
			field.Name = cmp.Or(name, field.Name)
			own = append(own, field)
		}
	}
	for _, field := range promoted {
		if !slices.ContainsFunc(own, func(other reflect.StructField) bool { return other.Name == field.Name }) {
			own = append(own, field)
		}
	}
	return own
}

func elemType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// isBlank reports whether a JSON value is what a zero value is written as.
func isBlank(value any) bool {
	switch value := value.(type) {
	case []any:
		return len(value) == 0
	case map[string]any:
		for _, item := range value {
			if !isBlank(item) {
				return false
			}
		}
		return true
	}
	return value == nil || value == false || value == "" || value == json.Number("0") || value == "0001-01-01T00:00:00Z"
}
