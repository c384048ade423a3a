package conformance

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/heddle-io/heddle/internal/protocol/header"
)

var toEngines = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100, DisableCompression: true}}

// call is a call of an actor on its way through the proxy.
type call struct {
	method   protoreflect.MethodDescriptor
	incoming *http.Request
	engine   string
	body     []byte
	request  proto.Message // nil if it cannot be decoded, as in a stream
}

// response is what the proxy sends back.
type response struct {
	status  int
	header  http.Header
	body    []byte
	message proto.Message // nil for an error or a stream
}

// methodAt returns the method with the path of a URL, or nil.
func methodAt(path string) protoreflect.MethodDescriptor {
	name := strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", ".")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	method, _ := found.(protoreflect.MethodDescriptor)
	return method
}

func readCall(r *http.Request, method protoreflect.MethodDescriptor, engine string) (c *call, err error) {
	body := r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		body, err = gzip.NewReader(body)
		if err != nil {
			return nil, err
		}
	}
	c = &call{method: method, incoming: r, engine: engine}
	c.body, err = io.ReadAll(body)
	c.request = c.decode(method.Input(), c.body)
	return c, err
}

func (c *call) name() string { return string(c.method.Name()) }

// context returns the context in which to forward the call. A stopping worker waits only seconds for its last calls, so
// those go on without it.
func (c *call) context() context.Context {
	if c.name() == "Report" || c.name() == "CloseSession" {
		return context.WithoutCancel(c.incoming.Context())
	}
	return c.incoming.Context()
}

func (c *call) isJSON() bool { return strings.Contains(c.incoming.Header.Get("Content-Type"), "json") }

func newMessage(descriptor protoreflect.MessageDescriptor) proto.Message {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName())
	if err != nil {
		panic(err)
	}
	return messageType.New().Interface()
}

func (c *call) decode(descriptor protoreflect.MessageDescriptor, body []byte) proto.Message {
	unmarshal := proto.Unmarshal
	if c.isJSON() {
		unmarshal = protojson.Unmarshal
	}
	message := newMessage(descriptor)
	if unmarshal(body, message) != nil {
		return nil
	}
	return message
}

// responseWith returns a successful response, in the encoding of the call.
func (c *call) responseWith(message proto.Message) (*response, error) {
	marshal := proto.Marshal
	if c.isJSON() {
		marshal = protojson.Marshal
	}
	body, err := marshal(message)
	headers := http.Header{"Content-Type": c.incoming.Header["Content-Type"]}
	return &response{status: http.StatusOK, header: headers, body: body, message: message}, err
}

// forward sends the call to its engine. The response names no engines, or the actor would go around the proxy.
func (c *call) forward(ctx context.Context) (*response, error) {
	headers := c.incoming.Header.Clone()
	headers.Del("Accept-Encoding")
	headers.Del("Content-Encoding")
	res, err := fetch(ctx, c.incoming.Method, c.engine+c.incoming.URL.RequestURI(), headers, c.body)
	if err != nil {
		return nil, err
	}
	res.header.Del(header.Leader)
	res.header.Del(header.Members)
	if res.status == http.StatusOK {
		res.message = c.decode(c.method.Output(), res.body)
	}
	return res, nil
}

func fetch(ctx context.Context, verb, url string, headers http.Header, body []byte) (*response, error) {
	req, err := http.NewRequestWithContext(ctx, verb, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = headers
	res, err := toEngines.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	return &response{status: res.StatusCode, header: res.Header, body: body}, err
}

// isTemporary reports whether the response is an error that may pass. A stuck flow refuses some commands while a round is running.
func (r *response) isTemporary() bool {
	if r.status == http.StatusBadRequest {
		return bytes.Contains(r.body, []byte("try again in a moment"))
	}
	return r.status >= http.StatusTooManyRequests && r.status != http.StatusNotImplemented
}

func (r *response) String() string {
	if r.message == nil {
		return fmt.Sprintf("%d %.300q", r.status, r.body)
	}
	return textOf(r.message)
}

// textOf returns a message as JSON without white space.
func textOf(message proto.Message) string {
	text, err := protojson.Marshal(message)
	if err != nil {
		return err.Error()
	}
	return string(toJSON(json.RawMessage(text)))
}
