// Package overlay lays one set of options over another, field by field, so that those who merge options need not list them.
// It works on structs, also on those of protobuf messages. It starts no goroutine.
package overlay

import "reflect"

// Onto copies each exported field that is set in top to base, and leaves the others as they are. top may be nil.
// The copy is shallow: base then shares slices, maps and pointers with top.
func Onto[Struct any](base, top *Struct) {
	if top == nil {
		return
	}
	to := reflect.ValueOf(base).Elem()
	from := reflect.ValueOf(top).Elem()
	for i := range from.NumField() {
		if field := from.Field(i); field.CanInterface() && IsSet(field) {
			to.Field(i).Set(field)
		}
	}
}

// IsSet reports whether a field is neither zero nor empty. A pointer to a zero value is set.
func IsSet(field reflect.Value) bool {
	if field.Kind() == reflect.Slice || field.Kind() == reflect.Map {
		return field.Len() > 0
	}
	return !field.IsZero()
}
