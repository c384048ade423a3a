package intake

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The estimate before decoding misses none of the elements that decoding makes.
func FuzzCost(f *testing.F) {
	for _, text := range []string{
		`{}`,
		`{"submissions": [{"job": {"kind": "\\\"{", "options": {"tags": ["a", "b"], "headers": {"a": "b"}, "timeout": "1s"}}}, {}]}`,
		`{"submissions": [{"graph": {"nodes": [{"name": "\\"}, {"batch": {}}, {"job": {}}], "edges": [{"parent": 1, "child": 2}, {}]}}]}`,
	} {
		var request heddlev1.SubmitRequest
		if err := protojson.Unmarshal([]byte(text), &request); err != nil {
			f.Fatal(err)
		}
		encoded, err := proto.Marshal(&request)
		if err != nil {
			f.Fatal(err)
		}
		f.Add([]byte(text))
		f.Add(encoded)
		f.Add(slices.Concat([]byte("\x7b\x08\x01\x7c"), encoded)) // an unknown group comes first
	}
	shape := shapeCache{}.shapeOf((&heddlev1.SubmitRequest{}).ProtoReflect().Descriptor())
	f.Fuzz(func(t *testing.T, body []byte) {
		var request heddlev1.SubmitRequest
		binaryCost, jsonCost := shape.elementCost(body, 0), jsonElementCost(body)
		if proto.Unmarshal(body, &request) == nil {
			made := elementsOf(request.ProtoReflect())
			if want := (made.objects+made.others)*costPerMessage + made.listItems*costPerListItem; binaryCost < want {
				t.Errorf("%+v cost %d in binary, want at least %d", made, binaryCost, want)
			}
		}
		if protojson.Unmarshal(body, &request) == nil {
			made := elementsOf(request.ProtoReflect())
			if want := made.objects * costPerMessage; jsonCost < want {
				t.Errorf("%+v cost %d in JSON, want at least %d", made, jsonCost, want)
			}
		}
	})
}

// elements counts what a decoded message contains.
type elements struct {
	objects   int // messages that have braces in JSON
	others    int // times, durations and the entries of maps
	listItems int // strings and numbers in lists
}

func elementsOf(message protoreflect.Message) (made elements) {
	made.addFields(message)
	return made
}

func (e *elements) addFields(message protoreflect.Message) {
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.IsMap():
			e.others += value.Map().Len()
		case field.IsList() && field.Message() == nil:
			e.listItems += value.List().Len()
		case field.IsList():
			for i := range value.List().Len() {
				e.addMessage(value.List().Get(i).Message())
			}
		case field.Message() != nil:
			e.addMessage(value.Message())
		}
		return true
	})
}

func (e *elements) addMessage(message protoreflect.Message) {
	if message.Descriptor().ParentFile().Package() == "google.protobuf" {
		e.others++
		return
	}
	e.objects++
	e.addFields(message)
}

// fuzzedMaxBytes is so small that the fuzzer often goes beyond it.
const fuzzedMaxBytes = 64

// A method gets the bytes that were sent, up to the first message that is refused, and nothing of that one.
func FuzzBody(f *testing.F) {
	for _, size := range []int{0, 3, fuzzedMaxBytes, fuzzedMaxBytes + 1} {
		plain := bytes.Repeat([]byte("a"), size)
		var compressed bytes.Buffer
		writer := gzip.NewWriter(&compressed)
		if _, err := writer.Write(plain); err != nil || writer.Close() != nil {
			f.Fatal(err)
		}
		for flags, message := range [][]byte{plain, compressed.Bytes(), plain} {
			envelope := append(binary.BigEndian.AppendUint32([]byte{byte(flags)}, uint32(len(message))), message...)
			f.Add(message, false, flags > 0, true)
			f.Add(message, false, flags > 0, false)
			f.Add(slices.Concat([]byte("\x00\x00\x00\x00\x01a"), envelope, envelope[:len(envelope)-1]), true, false, false)
		}
	}
	const path = "/submit"
	submit := heddlev1.File_heddle_v1_workflow_proto.Services().ByName("WorkflowService").Methods().ByName("Submit")
	handler := New(nil, Config{Methods: map[string]Method{path: {Descriptor: submit, Class: Change}}, MaxRequestBytes: fuzzedMaxBytes})
	f.Fuzz(func(t *testing.T, sent []byte, hasEnvelopes, isGzipped, hasLength bool) {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, bytes.NewReader(sent))
		if !hasLength {
			request.ContentLength = -1
		}
		want := sent
		switch {
		case hasEnvelopes:
			request.Header.Set("Content-Type", "application/grpc")
			want = beforeFirstBadEnvelope(sent)
		case !isAllowedMessage(sent, isGzipped):
			want = nil
		}
		if isGzipped {
			request.Header.Set("Content-Encoding", "gzip")
		}
		body := newLimitedBody(handler, handler.limitsFor(path), httptest.NewRecorder(), request)
		defer body.endCall()
		got, err := io.ReadAll(body)
		if !bytes.Equal(got, want) {
			t.Errorf("the method gets %q, want %q", got, want)
		}
		if isRefused := errors.As(err, new(*connect.Error)); isRefused != (len(want) < len(sent)) {
			t.Errorf("%d of %d bytes are allowed, and the error is %v", len(want), len(sent), err)
		}
	})
}

func isAllowedMessage(message []byte, isGzipped bool) bool {
	if !isGzipped || len(message) == 0 || len(message) > fuzzedMaxBytes {
		return len(message) <= fuzzedMaxBytes
	}
	reader, err := gzip.NewReader(bytes.NewReader(message))
	if err != nil {
		return false
	}
	plain, err := io.ReadAll(reader)
	return err == nil && len(plain) <= fuzzedMaxBytes
}

// beforeFirstBadEnvelope leaves an envelope that is cut off in the body, because Connect reports that.
func beforeFirstBadEnvelope(body []byte) []byte {
	for rest := body; len(rest) >= envelopeHeaderBytes; {
		flags, size, message := rest[0], binary.BigEndian.Uint32(rest[1:]), rest[envelopeHeaderBytes:]
		switch {
		case flags > flagCompressed || size > fuzzedMaxBytes:
			return body[:len(body)-len(rest)]
		case int(size) > len(message):
			return body
		case !isAllowedMessage(message[:size], flags == flagCompressed):
			return body[:len(body)-len(rest)]
		}
		rest = message[size:]
	}
	return body
}
