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

// renamed returns an error if a stored value has no place in a type, while a field of the type gets nothing. Each
// alone is a field that was removed or added, and does no harm.
func renamed(stored []byte, t reflect.Type) error { return fitOf(stored, t).Renamed(nil) }

// fit has the paths of the values without a field, and of the fields without a value, each once.
type fit struct {
	lost, unfilled []string
	stored         []byte
	t              reflect.Type
}

func fitOf(stored []byte, t reflect.Type) *fit {
	var value any
	d := json.NewDecoder(bytes.NewReader(stored))
	d.UseNumber()
	_ = d.Decode(&value) // no bytes are no value
	f := &fit{stored: stored, t: t}
	f.compare(value, t, "")
	return f
}

// Renamed is renamed for the differences that a first read of the value did not have. first may be nil.
func (f *fit) Renamed(first *heddlev1.FieldGaps) error {
	unfilled := slices.IndexFunc(f.unfilled, func(path string) bool { return !slices.Contains(first.GetMissing(), path) })
	if len(f.lost) == 0 || unfilled < 0 || first.GetTooMany() {
		return nil
	}
	harmless := slices.Concat(first.GetExtra(), f.ownExtras())
	lost := slices.IndexFunc(f.lost, func(path string) bool { return !slices.Contains(harmless, path) })
	if lost < 0 {
		return nil
	}
	return &renamedError{from: f.lost[lost], to: f.unfilled[unfilled]}
}

// ownExtras returns the paths of the values that the type writes without having a field for them, by a MarshalJSON of its own.
func (f *fit) ownExtras() []string {
	value := reflect.New(f.t).Interface()
	if json.Unmarshal(f.stored, value) != nil {
		return nil
	}
	written, err := json.Marshal(value)
	if err != nil {
		return nil
	}
	return fitOf(written, f.t).lost
}

// renamedError names a field that seems to have been renamed.
type renamedError struct{ from, to string }

func (e *renamedError) Error() string {
	return fmt.Sprintf("the value of %q has no field, and the field %q has no value", e.from, e.to)
}

// All returns the differences as a flow stores them. The names of a sender's fields may be many and long.
func (f *fit) All() *heddlev1.FieldGaps {
	gaps := &heddlev1.FieldGaps{Extra: f.lost, Missing: f.unfilled}
	if len(f.lost) == maxPaths || len(f.unfilled) == maxPaths || proto.Size(gaps) > flow.NotesBytes/4 {
		return &heddlev1.FieldGaps{TooMany: true}
	}
	return gaps
}

// maxPaths bounds each list of a fit.
const maxPaths = 200

// withPath adds a path, which begins with a dot, to such a list.
func withPath(paths []string, path string) []string {
	if len(paths) == maxPaths || slices.Contains(paths, path[1:]) {
		return paths
	}
	return append(paths, path[1:])
}

func (f *fit) compare(value any, t reflect.Type, path string) {
	t = pointedAt(t)
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return // it reads what it likes
	}
	switch value := value.(type) {
	case []any:
		if t.Kind() == reflect.Slice || t.Kind() == reflect.Array {
			for _, item := range value {
				f.compare(item, t.Elem(), path)
			}
		}
	case map[string]any:
		if t.Kind() == reflect.Struct {
			f.compareFields(value, t, path)
		} else if t.Kind() == reflect.Map {
			for _, item := range value {
				f.compare(item, t.Elem(), path)
			}
		}
	}
}

func (f *fit) compareFields(object map[string]any, t reflect.Type, path string) {
	fields := fieldsOf(t)
	filled := make([]bool, len(fields))
	for _, key := range slices.Sorted(maps.Keys(object)) {
		i := slices.IndexFunc(fields, func(field reflect.StructField) bool { return field.Name == key })
		if i < 0 {
			i = slices.IndexFunc(fields, func(field reflect.StructField) bool { return strings.EqualFold(field.Name, key) })
		}
		if i >= 0 {
			filled[i] = true
			f.compare(object[key], fields[i].Type, path+"."+key)
		} else if !isBlank(object[key]) {
			f.lost = withPath(f.lost, path+"."+key)
		}
	}
	for i, field := range fields {
		if !filled[i] {
			f.unfilled = withPath(f.unfilled, path+"."+field.Name)
		}
	}
}

// knownFields has the result of jsonFields for each struct, since every round of a flow compares all its stored values again.
var knownFields sync.Map

func fieldsOf(t reflect.Type) []reflect.StructField {
	fields, known := knownFields.Load(t)
	if !known {
		fields, _ = knownFields.LoadOrStore(t, jsonFields(t, nil))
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
		inner := pointedAt(field.Type)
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

func pointedAt(t reflect.Type) reflect.Type {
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
