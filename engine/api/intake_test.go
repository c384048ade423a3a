package api

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/header"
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
		"open":                {heddlev1connect.AccessServiceWhoAmIProcedure, "application/json", spaces(maxOpen), "", `"ada"`},
		"too much for open":   {heddlev1connect.AccessServiceWhoAmIProcedure, "application/json", spaces(maxOpen + 1), "", large},
		"too much for a wait": {heddlev1connect.WorkflowServiceWaitProcedure, "application/json", spaces(maxWaiting + 1), "", large},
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

// Large requests of one sort take turns. They hold up neither small ones, nor those of workers.
func TestMemoryOfAllRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entered, leave := make(chan string, 100), make(chan struct{})
		in := newIntake(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				var refusal *connect.Error
				if errors.As(err, &refusal) {
					entered <- refusal.Code().String() + " " + refusal.Meta().Get("Retry-After")
				}
				return
			}
			beginsToWait(r.Context())
			entered <- r.URL.Path
			<-leave
		}), DefaultConfig())
		send := func(times int, path string, body []byte) {
			for range times {
				go sent(in, path, "application/proto", bytes.NewReader(body))
				synctest.Wait()
			}
		}
		want := func(times int, what string) {
			t.Helper()
			for range times {
				if got := <-entered; got != what {
					t.Fatalf("%s, want %s", got, what)
				}
			}
			synctest.Wait()
			if len(entered) > 0 {
				t.Fatalf("%s after %d times %s", <-entered, times, what)
			}
		}
		heavy := within(emptyNodes(100_000), 4, 1) // two fit

		send(3, submitPath, heavy)
		want(2, submitPath)
		leave <- struct{}{}
		want(1, submitPath)

		send(1, submitPath, heavy)
		send(1, submitPath, within(emptyNodes(10), 4, 1))
		want(1, submitPath)
		send(1, heddlev1connect.WorkerServiceReportProcedure, bytes.Repeat(within(nil, 2), 10_000))
		want(1, heddlev1connect.WorkerServiceReportProcedure)
		send(10, heddlev1connect.WorkerServiceHeartbeatProcedure, bytes.Repeat(within(nil, 3), 100_000))
		want(10, heddlev1connect.WorkerServiceHeartbeatProcedure)
		want(1, "resource_exhausted 1") // it has waited long enough

		// Those that wait have a bound, too.
		send(20, submitPath, append(within(make([]byte, 3<<20), 15), heavy...))
		if len(entered) != 10 {
			t.Errorf("%d of 20 are refused at once, want 10", len(entered))
		}
		want(20, "resource_exhausted 1")

		close(leave)
		synctest.Wait()
		for path, m := range in.methods {
			for _, b := range []*budget{m.lane.reading, m.lane.decoded} {
				if !b.free.TryAcquire(b.size) {
					t.Fatalf("memory of %s is still held", path)
				}
				b.free.Release(b.size)
			}
		}
	})
}

// BenchmarkWeigh compares counting with the decoding that follows it.
func BenchmarkWeigh(b *testing.B) {
	req := &heddlev1.ReportRequest{Session: 1}
	for i := range int32(500) {
		req.Reports = append(req.Reports, &heddlev1.AttemptReport{WorkflowId: theID[:], Node: i, Lease: 77, Ending: heddlev1.Ending_ENDING_SUCCEEDED, RanUs: 100, Result: []byte("1")})
	}
	message, err := proto.Marshal(req)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("count", func(b *testing.B) {
		s := make(shapes).of(req.ProtoReflect().Descriptor())
		for b.Loop() {
			s.elements(message, 0)
		}
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if err := proto.Unmarshal(message, new(heddlev1.ReportRequest)); err != nil {
				b.Fatal(err)
			}
		}
	})
}
