// Package jsonvalue encodes the values of users, and finds the parts of them that encoding/json loses without an error.
// It starts no goroutine, and anybody may call it.
package jsonvalue

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Marshal is json.Marshal, but returns an error if a part of the value that has content would arrive empty, or not at all.
func Marshal(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil || v == nil {
		return body, err
	}
	// Behind an interface, the type says nothing. But an emptied struct leaves one of these traces.
	mayLose := hasHiddenFields(reflect.TypeOf(v)) || bytes.Contains(body, []byte("{}")) || bytes.Contains(body, []byte(`"XXX_`))
	if !mayLose {
		return body, nil
	}
	var found losses
	found.walk(reflect.ValueOf(v))
	if found.emptied != nil {
		return nil, found.emptied
	}
	return body, nil
}

// reportedFields has the results that NewlyDroppedField has returned.
var reportedFields sync.Map

// NewlyDroppedField names an unexported field that is set beside exported ones, such as "shop.Order.cents". That may be a mistake, or
// a cache. It returns each name once, and otherwise "". Marshal must have accepted the value.
func NewlyDroppedField(v any) string {
	if v == nil || !hasHiddenFields(reflect.TypeOf(v)) {
		return ""
	}
	var found losses
	found.walk(reflect.ValueOf(v))
	if _, isKnown := reportedFields.LoadOrStore(found.dropped, true); isKnown {
		return ""
	}
	return found.dropped
}

// losses is what a value loses in JSON. Each field has the first case.
type losses struct {
	emptied error
	dropped string
}

// walk visits the parts of a value that encoding/json writes. That has accepted the value, so they have no cycle.
func (l *losses) walk(v reflect.Value) {
	if l.emptied != nil || !v.IsValid() || encodesItself(v.Type(), v.CanAddr()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		l.walk(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && canHoldStructs(v.Type().Elem()); i++ {
			l.walk(v.Index(i))
		}
	case reflect.Map:
		for entry := v.MapRange(); canHoldStructs(v.Type().Elem()) && entry.Next(); {
			l.walk(entry.Value())
		}
	case reflect.Struct:
		l.walkStruct(v)
	}
}

func canHoldStructs(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Array, reflect.Map, reflect.Struct:
		return true
	}
	return false
}

func (l *losses) walkStruct(v reflect.Value) {
	if message := asMessage(v); message != nil && isLostInJSON(message) {
		l.emptied = fmt.Errorf("encoding/json cannot carry this %v, which is a protobuf message; pass the result of protojson.Marshal as a json.RawMessage", v.Type())
		return
	}
	hasOwnFields, hiddenField := l.walkFields(v)
	switch {
	case hiddenField == "" || l.emptied != nil:
	case hasOwnFields && l.dropped == "":
		l.dropped = hiddenField
	case !hasOwnFields && encodesItself(v.Type(), true):
		l.emptied = fmt.Errorf("a %v would arrive empty, because only a pointer to it has a JSON form; use a pointer", v.Type())
	case !hasOwnFields:
		l.emptied = fmt.Errorf(`a %v would arrive empty, because JSON leaves out unexported fields; export them, or leave the value out with the tag json:"-"`, v.Type())
	}
}

// walkFields walks the fields of a struct, with those of the structs that it embeds. It reports whether JSON has any of them, and names
// an unexported one that is set.
func (l *losses) walkFields(v reflect.Value) (hasOwnFields bool, hiddenField string) {
	if isBookkeeping(v.Type()) {
		return false, ""
	}
	isMessage := reflect.PointerTo(v.Type()).Implements(messageType)
	for field, value := range v.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := reflect.Indirect(value)
		switch {
		case field.Tag.Get("json") == "-":
		case field.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			hasPromoted, hidden := l.walkFields(inner)
			hasOwnFields = hasOwnFields || hasPromoted
			hiddenField = cmp.Or(hiddenField, hidden)
		case field.IsExported():
			hasOwnFields = true
			l.walk(value)
		case hiddenField == "" && !isMessage && !isBookkeeping(field.Type) && !value.IsZero():
			hiddenField = v.Type().String() + "." + field.Name
		}
	}
	return hasOwnFields, hiddenField
}

// isBookkeeping reports whether a type holds nothing that anybody would send, such as a mutex.
func isBookkeeping(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() == "sync" && t.Name() != "Map"
}

var messageType = reflect.TypeFor[proto.Message]()

// asMessage returns a struct as a protobuf message, or nil if it is none.
func asMessage(v reflect.Value) protoreflect.Message {
	if !reflect.PointerTo(v.Type()).Implements(messageType) || v.NumField() == 0 || v.Type().Field(0).Anonymous || !v.CanInterface() {
		return nil
	}
	if !v.CanAddr() {
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	return v.Addr().Interface().(proto.Message).ProtoReflect()
}

// isLostInJSON reports whether a message has a value outside its exported Go fields, or one in a oneof, which encoding/json cannot read back.
func isLostInJSON(message protoreflect.Message) (isLost bool) {
	goType := reflect.TypeOf(message.Interface()).Elem()
	isOpen := false
	for field := range goType.Fields() {
		isOpen = isOpen || field.IsExported() && field.Tag.Get("protobuf") != ""
	}
	message.Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		oneof := field.ContainingOneof()
		isLost = !isOpen || field.IsExtension() || oneof != nil && !oneof.IsSynthetic()
		return !isLost
	})
	return isLost
}

// encodesItself reports whether encoding/json calls a method of a type. Those of its pointer only count if the value has an address.
func encodesItself(t reflect.Type, hasAddress bool) bool {
	if t.Kind() == reflect.Interface {
		return false // the value in it decides
	}
	if hasAddress && t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// hiddenFieldsByType caches hasHiddenFields.
var hiddenFieldsByType sync.Map

// hasHiddenFields reports whether a value of a type can have an unexported field that JSON leaves out. It does not see behind interfaces.
func hasHiddenFields(t reflect.Type) bool {
	has, isKnown := hiddenFieldsByType.Load(t)
	if !isKnown {
		has, _ = hiddenFieldsByType.LoadOrStore(t, findHiddenField(t, map[reflect.Type]bool{}))
	}
	return has.(bool)
}

func findHiddenField(t reflect.Type, visited map[reflect.Type]bool) bool {
	if visited[t] || encodesItself(t, false) {
		return false
	}
	visited[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findHiddenField(t.Elem(), visited)
	case reflect.Struct:
		for field := range t.Fields() {
			if field.Tag.Get("json") != "-" && (!field.IsExported() || findHiddenField(field.Type, visited)) {
				return true
			}
		}
	}
	return false
}
