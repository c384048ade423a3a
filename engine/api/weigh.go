package api

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// What a message costs once it is decoded and converted, in bytes of memory. Its size does not
// tell: an empty node is two bytes on the wire.
const (
	byteCost    = 4
	messageCost = 256 // of each message inside it
	itemCost    = 32  // of each string or number in a list
)

// shape has, by their numbers, the fields of a message that cost more than their bytes.
type shape []fieldShape

type fieldShape struct {
	inner  *shape // of a message or of the entry of a map
	list   bool
	packed bool // each byte may be an item
}

// shapes are the ones that have been made, since a message may hold its own type.
type shapes map[protoreflect.FullName]*shape

func (known shapes) of(d protoreflect.MessageDescriptor) *shape {
	if s := known[d.FullName()]; s != nil {
		return s
	}
	s := new(shape)
	known[d.FullName()] = s
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		field := fieldShape{list: f.IsList(), packed: f.IsList() && f.Kind() != protoreflect.StringKind && f.Kind() != protoreflect.BytesKind}
		if f.Message() != nil {
			field = fieldShape{inner: known.of(f.Message())}
		}
		*s = append(*s, make(shape, max(0, int(f.Number())+1-len(*s)))...)
		(*s)[f.Number()] = field
	}
	return s
}

// elements returns what the elements of an encoded message cost. It stops where decoding will
// fail, too.
func (s shape) elements(b []byte, depth int) (cost int) {
	for len(b) > 0 && depth < protowire.DefaultRecursionLimit {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			break
		}
		b = b[n:]
		var value []byte
		if kind == protowire.BytesType {
			value, n = protowire.ConsumeBytes(b)
		} else {
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			break
		}
		b = b[n:]
		if int(number) >= len(s) {
			continue
		}
		switch f := &s[number]; {
		case f.inner != nil:
			cost += messageCost + f.inner.elements(value, depth+1)
		case f.packed:
			cost += itemCost * max(len(value), 1)
		case f.list:
			cost += itemCost
		}
	}
	return cost
}

// jsonElements is elements for JSON. It takes every field for an item of a list.
func jsonElements(b []byte) (cost int) {
	quoted := false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			quoted = !quoted
		case quoted:
			if c == '\\' {
				i++
			}
		case c == '{':
			cost += messageCost
		case c == ',':
			cost += itemCost
		}
	}
	return cost
}
