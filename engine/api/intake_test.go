package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

const (
	submitPath = heddlev1connect.WorkflowServiceSubmitProcedure
	streamPath = heddlev1connect.WorkflowServiceSubmitStreamProcedure
)

// gated is the API for callers that all have one role.
func gated(t *testing.T, role access.Role) (http.Handler, *shelf) {
	t.Helper()
	config, deps, s := DefaultConfig(), (&fake{}).deps(), &shelf{kept: make(map[[16]byte]map[int][]byte)}
	config.Gate = access.NewGate(access.Config{Authorize: func(*http.Request) (string, access.Role, error) { return "ada", role, nil }})
	deps.Parts = s
	h, err := New(config, deps)
	if err != nil {
		t.Fatal(err)
	}
	return h, s
}

// sent posts a body, and returns the head and the body of the answer.
func sent(h http.Handler, path, kind string, body io.Reader, headers ...string) string {
	r := httptest.NewRequest(http.MethodPost, path, body)
	r.Header.Set("Content-Type", kind)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	var answer strings.Builder
	_ = w.Header().Write(&answer) // it does not fail
	return answer.String() + w.Body.String()
}

// unread fails its test if it is read.
type unread struct{ t *testing.T }

func (u unread) Read([]byte) (int, error) {
	u.t.Error("the body is read")
	return 0, io.EOF
}

func gzipped(b []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(b) // a buffer does not fail
	_ = z.Close()
	return out.Bytes()
}

// within puts a message into the fields of others, from the inside out.
func within(message []byte, numbers ...protowire.Number) []byte {
	for _, n := range numbers {
		message = protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), message)
	}
	return message
}

func emptyNodes(n int) []byte { return bytes.Repeat([]byte{0x0a, 0}, n) }

func TestRefusedBeforeReading(t *testing.T) {
	h, s := gated(t, access.Nobody)
	const place = "1b4e28ba-2fa1-11d2-883f-0016d3cca427/0"
	eachMethod(func(path string, _ protoreflect.MethodDescriptor) {
		if got := sent(h, path, header.PartType, unread{t}, header.Part, place, header.PartOf, "application/proto"); !strings.Contains(got, `"code"`) {
			t.Errorf("a part for %s: %s", path, got)
		}
		if permissionFor(path).public {
			return
		}
		if got := sent(h, path, "application/grpc-web", unread{t}); !strings.Contains(got, "Grpc-Status: 16") && !strings.Contains(got, "Grpc-Status: 7") {
			t.Errorf("%s: %s", path, got)
		}
	})
	if len(s.kept) > 0 {
		t.Errorf("kept: %v", s.kept)
	}

	h, _ = gated(t, access.Operator)
	if got := sent(h, streamPath, "application/connect+proto", unread{t}, header.Nodes, "1100001"); !strings.Contains(got, "--max-nodes") {
		t.Errorf("a stream that announces too many nodes: %s", got)
	}
}

func TestLimitsOfMessages(t *testing.T) {
	h, _ := gated(t, access.Operator)
	most := DefaultConfig().MaxRequest
	graph := emptyNodes(2_000_000)
	submit := within(graph, 4, 1)
	spaces := func(n int) []byte { return append(bytes.Repeat([]byte(" "), n-2), "{}"...) }
	const many, large = "nodes, edges and other elements", "larger than the limit"
	for name, c := range map[string]struct {
		path, kind string
		body       []byte
		encoding   string
		want       string
	}{
		"many elements":       {submitPath, "application/proto", submit, "", many},
		"compressed":          {submitPath, "application/proto", gzipped(submit), "gzip", many},
		"in JSON":             {submitPath, "application/json", []byte(`{"submissions": [{}` + strings.Repeat(",{}", 1_200_000) + `]}`), "", many},
		"in a stream":         {streamPath, "application/connect+proto", envelope(compressed, gzipped(within(graph, 2))), "gzip", many},
		"braces in a text":    {submitPath, "application/json", []byte(`{"submissions": [{"name": "\"` + strings.Repeat("{", 2_000_000) + `"}]}`), "", "2000001 bytes"},
		"at the limit":        {submitPath, "application/json", spaces(most), "", "submissions: is empty"},
		"over the limit":      {submitPath, "application/json", spaces(most + 1), "", large},
		"large once unpacked": {submitPath, "application/json", append(gzipped(spaces(2*most)), "not read"...), "gzip", large},
		"not gzip":            {submitPath, "application/json", []byte("{}"), "gzip", "not valid gzip"},
		"only announced":      {streamPath, "application/connect+proto", []byte{0, 0xff, 0xff, 0xff, 0xff}, "", large},
		"cut off":             {streamPath, "application/connect+proto", envelope(0, emptyNodes(5))[:9], "", "promised 10 bytes"},
		"open":                {heddlev1connect.AccessServiceWhoAmIProcedure, "application/json", spaces(intake.MaxPublicBytes), "", `"ada"`},
		"too much for open":   {heddlev1connect.AccessServiceWhoAmIProcedure, "application/json", spaces(intake.MaxPublicBytes + 1), "", large},
		"too much for a wait": {heddlev1connect.WorkflowServiceWaitProcedure, "application/json", spaces(intake.MaxWaitingBytes + 1), "", large},
	} {
		// Once with its length, and once without.
		for _, body := range []io.Reader{bytes.NewReader(c.body), iotest.DataErrReader(bytes.NewReader(c.body))} {
			if got := sent(h, c.path, c.kind, body, "Content-Encoding", c.encoding, "Connect-Content-Encoding", c.encoding, "Connect-Accept-Encoding", "identity", "Accept-Encoding", "identity"); !strings.Contains(got, c.want) {
				t.Errorf("%s, as %T: %.300s, want %s", name, body, got, c.want)
			}
		}
	}

	w := httptest.NewRecorder()
	query := "?encoding=json&base64=1&compression=gzip&message=" + base64.RawURLEncoding.EncodeToString(gzipped(spaces(1<<20)))
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, heddlev1connect.ApprovalServiceOpenProcedure+query, nil))
	if !strings.Contains(w.Body.String(), large) {
		t.Errorf("in the URL: %s", w.Body)
	}
}

// envelope puts a message into an envelope of a stream.
func envelope(flags byte, message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(message))), message...)
}

// compressed is the flag of an envelope whose message is compressed.
const compressed = 0x01

// The tests of package intake show that these classes do not hold up each other.
func TestIntakeClasses(t *testing.T) {
	want := map[string]intake.Class{
		submitPath: intake.Change,
		heddlev1connect.WorkerServiceReportProcedure:    intake.WorkerReport,
		heddlev1connect.WorkerServiceHeartbeatProcedure: intake.WorkerWait,
	}
	eachMethod(func(path string, d protoreflect.MethodDescriptor) {
		if class, listed := want[path]; listed && intakeClassOf(path, d) != class {
			t.Errorf("%s has class %d, want %d", path, intakeClassOf(path, d), class)
		}
	})
}

// stalledBody is the body of a request that never arrives. It sends on reading when the engine waits for it.
type stalledBody struct {
	ctx     context.Context
	reading chan<- struct{}
}

func (b stalledBody) Read([]byte) (int, error) {
	select {
	case b.reading <- struct{}{}:
	case <-b.ctx.Done():
	}
	<-b.ctx.Done()
	return 0, io.ErrUnexpectedEOF
}

func TestCallerLearnsThatLargeRequestsFillTheMemory(t *testing.T) {
	h, _ := gated(t, access.Operator)
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	const maxCalls = 100
	reading, answers := make(chan struct{}), make(chan string, maxCalls)
	for range maxCalls {
		calls.Go(func() {
			r := httptest.NewRequest(http.MethodPost, submitPath, stalledBody{t.Context(), reading})
			r.Header.Set("Content-Type", "application/json")
			r.ContentLength = 3 << 20
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			answers <- w.Body.String()
		})
		select {
		case <-reading:
		case answer := <-answers:
			if want := "overloaded: too many large requests are in progress; try again in a moment"; !strings.Contains(answer, want) {
				t.Errorf("the answer is %s, want %q", answer, want)
			}
			return
		}
	}
	t.Error("no request was refused")
}
