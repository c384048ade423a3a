package intake

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The cost of a message is an estimate of the bytes of memory that it needs once it is decoded
// and converted. The encoded size alone says too little: an empty node is two bytes on the wire,
// but a whole struct in memory. So the elements of a message, which are its nested messages and
// the items of its lists, are counted too.
const (
	costPerByte     = 4
	costPerMessage  = 256 // for each nested message
	costPerListItem = 32  // for each string or number in a list
)

// messageShape says which fields of a message type contain elements. Its index is the field number.
type messageShape []fieldShape

// fieldShape describes one field. The zero value is a field that costs only its bytes.
type fieldShape struct {
	message  *messageShape // set if the field contains messages, or the entries of a map
	isList   bool          // the field is a list of strings or numbers
	isPacked bool          // the list contains numbers, so each byte on the wire may be an item
}

// shapeCache has the shapes that have been computed, by the name of the message type. Without
// it, shapeOf would never end for a message that contains its own type.
type shapeCache map[protoreflect.FullName]*messageShape

// shapeOf returns the shape of a message type.
func (c shapeCache) shapeOf(descriptor protoreflect.MessageDescriptor) *messageShape {
	if cached := c[descriptor.FullName()]; cached != nil {
		return cached
	}
	shape := new(messageShape)
	c[descriptor.FullName()] = shape
	for i := range descriptor.Fields().Len() {
		field := descriptor.Fields().Get(i)
		for len(*shape) <= int(field.Number()) {
			*shape = append(*shape, fieldShape{})
		}
		(*shape)[field.Number()] = c.fieldShapeOf(field)
	}
	return shape
}

func (c shapeCache) fieldShapeOf(field protoreflect.FieldDescriptor) fieldShape {
	if field.Message() != nil {
		return fieldShape{message: c.shapeOf(field.Message())}
	}
	isNumber := field.Kind() != protoreflect.StringKind && field.Kind() != protoreflect.BytesKind
	return fieldShape{isList: field.IsList(), isPacked: field.IsList() && isNumber}
}

// elementCost returns the cost of the elements of a message in protobuf's binary format, without
// decoding it. It stops at malformed bytes and at too deep a nesting, where decoding will fail too.
func (s messageShape) elementCost(encoded []byte, depth int) (cost int) {
	for len(encoded) > 0 && depth < protowire.DefaultRecursionLimit {
		number, wireType, length := protowire.ConsumeTag(encoded)
		if length < 0 {
			break
		}
		encoded = encoded[length:]
		var value []byte
		if wireType == protowire.BytesType {
			value, length = protowire.ConsumeBytes(encoded)
		} else {
			length = protowire.ConsumeFieldValue(number, wireType, encoded)
		}
		if length < 0 {
			break
		}
		encoded = encoded[length:]
		if int(number) >= len(s) {
			continue // an unknown field stays as bytes
		}
		switch field := &s[number]; {
		case field.message != nil:
			cost += costPerMessage + field.message.elementCost(value, depth+1)
		case field.isPacked:
			cost += costPerListItem * max(len(value), 1)
		case field.isList:
			cost += costPerListItem
		}
	}
	return cost
}

// jsonElementCost returns the cost of the elements of a message in JSON. Outside of strings, it
// counts each opening brace as a message, and each comma as an item of a list. That overestimates
// a little, since commas also separate fields.
func jsonElementCost(text []byte) (cost int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString:
			if c == '\\' {
				i++ // an escaped quote does not end the string
			}
		case c == '{':
			cost += costPerMessage
		case c == ',':
			cost += costPerListItem
		}
	}
	return cost
}
