package jsonvalue

import (
	"bytes"
	"reflect"
)

// HasSet reports whether a value has a set with members, such as a map[string]struct{}. body is the JSON of the value, in which
// the members of a set look like empty fields.
func HasSet(v any, body []byte) bool {
	return bytes.Contains(body, []byte(":{}")) && hasSet(reflect.ValueOf(v), 0)
}

// maxSetDepth ends the search in a value with a cycle, which its own MarshalJSON may have hidden from encoding/json.
const maxSetDepth = 32

func hasSet(v reflect.Value, depth int) bool {
	if depth == maxSetDepth {
		return false
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return hasSet(v.Elem(), depth+1)
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			isEncoded := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
			if isEncoded && hasSet(v.Field(i), depth+1) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if hasSet(v.Index(i), depth+1) {
				return true
			}
		}
	case reflect.Map:
		for _, item := range v.Seq2() {
			isMember := item.Kind() == reflect.Struct && item.NumField() == 0
			if isMember || hasSet(item, depth+1) {
				return true
			}
		}
	}
	return false
}
