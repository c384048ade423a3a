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
)

// renamed returns an error if a stored value has no place in a type, while a field of the type gets nothing. Each
// alone is a field that was removed or added, and does no harm.
func renamed(stored []byte, t reflect.Type) error {
	var value any
	d := json.NewDecoder(bytes.NewReader(stored))
	d.UseNumber()
	_ = d.Decode(&value) // no bytes are no value
	var f fit
	f.compare(value, t, "")
	if f.lost == "" || f.unfilled == "" {
		return nil
	}
	return fmt.Errorf("the value of %q has no field, and the field %q has no value", f.lost[1:], f.unfilled[1:])
}

// fit has the paths of the first value without a field, and of the first field without a value.
type fit struct{ lost, unfilled string }

func (f *fit) compare(value any, t reflect.Type, path string) {
	if t = pointedAt(t); reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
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
	fields := jsonFields(t, nil)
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
			f.lost = cmp.Or(f.lost, path+"."+key)
		}
	}
	if i := slices.Index(filled, false); i >= 0 {
		f.unfilled = cmp.Or(f.unfilled, path+"."+fields[i].Name)
	}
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
