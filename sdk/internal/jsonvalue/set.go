package jsonvalue

import (
	"encoding/json"
	"reflect"

	"github.com/heddle-io/heddle/internal/rules/argskey"
)

// maxSetDepth ends the search in a value with a cycle through a field that encoding/json leaves out.
const maxSetDepth = 32

// FindSet returns the path of a map with an empty entry in the arguments of a job, such as "args.Items" for a
// map[string]struct{} with members, or "" if there is none. In JSON, such an entry looks like an empty field.
func FindSet(args any) string { return pathOfSet(findSet(reflect.ValueOf(args), 0)) }

// isEmptyEntry reports whether a key by values ignores an entry of a map that has this value.
func isEmptyEntry(value reflect.Value) bool {
	if !value.CanInterface() {
		return value.IsZero()
	}
	encoded, err := json.Marshal(value.Interface())
	return err == nil && argskey.OfValues("", "", encoded) == argskey.OfValues("", "", []byte("null"))
}

// FindSetInType is FindSet for the maps of a type that can only have empty entries. It cannot look into interfaces.
func FindSetInType(args reflect.Type) string {
	return pathOfSet(findSetInType(args, map[reflect.Type]bool{}))
}

func pathOfSet(fields string, found bool) string {
	if !found {
		return ""
	}
	return "args" + fields
}

func isEncoded(field reflect.StructField) bool {
	return (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
}

func isSetMember(t reflect.Type) bool { return t.Kind() == reflect.Struct && t.NumField() == 0 }

// findSet does not look into a value that encodes itself, since its method may hold a lock or hide a cycle.
func findSet(v reflect.Value, depth int) (fields string, found bool) {
	if depth == maxSetDepth || !v.IsValid() || encodesItself(v.Type(), v.CanAddr()) {
		return "", false
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return findSet(v.Elem(), depth+1)
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if !isEncoded(field) {
				continue
			}
			if fields, found := findSet(v.Field(i), depth+1); found {
				return "." + field.Name + fields, true
			}
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Kind() == reflect.Map && isSetMember(v.Type().Elem()) {
			return "", v.Len() > 0
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			break
		}
		for _, item := range v.Seq2() {
			if v.Kind() == reflect.Map && isEmptyEntry(item) {
				return "", true
			}
			if fields, found := findSet(item, depth+1); found {
				return "[]" + fields, true
			}
		}
	}
	return "", false
}

func findSetInType(t reflect.Type, seen map[reflect.Type]bool) (fields string, found bool) {
	if seen[t] || encodesItself(t, true) {
		return "", false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer:
		return findSetInType(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if !isEncoded(field) {
				continue
			}
			if fields, found := findSetInType(field.Type, seen); found {
				return "." + field.Name + fields, true
			}
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		if t.Kind() == reflect.Map && isSetMember(t.Elem()) {
			return "", true
		}
		fields, found = findSetInType(t.Elem(), seen)
		return "[]" + fields, found
	}
	return "", false
}
