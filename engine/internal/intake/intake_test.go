package intake

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

const submitPath = heddlev1connect.WorkflowServiceSubmitProcedure

// testConfig has three methods of the API. The tests that need the whole API are in engine/api.
func testConfig() Config {
	workflows := heddlev1.File_heddle_v1_workflow_proto.Services().ByName("WorkflowService").Methods()
	workers := heddlev1.File_heddle_v1_worker_proto.Services().ByName("WorkerService").Methods()
	return Config{
		Methods: map[string]Method{
			submitPath: {workflows.ByName("Submit"), Change},
			heddlev1connect.WorkerServiceReportProcedure:    {workers.ByName("Report"), WorkerReport},
			heddlev1connect.WorkerServiceHeartbeatProcedure: {workers.ByName("Heartbeat"), WorkerWait},
		},
		MaxRequestBytes: 4 << 20,
		Admit:           func(*http.Request) error { return nil },
		ToConnectError: func(err error) *connect.Error {
			if !errors.Is(err, ErrOverloaded) {
				return connect.NewError(connect.CodeInternal, err)
			}
			overloaded := connect.NewError(connect.CodeResourceExhausted, err)
			overloaded.Meta().Set("Retry-After", "1")
			return overloaded
		},
	}
}

func post(h http.Handler, path string, body []byte) {
	r := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/proto")
	h.ServeHTTP(httptest.NewRecorder(), r)
}

// within puts a message into the fields of others, from the inside out.
func within(message []byte, numbers ...protowire.Number) []byte {
	for _, n := range numbers {
		message = protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), message)
	}
	return message
}

func emptyNodes(n int) []byte { return bytes.Repeat([]byte{0x0a, 0}, n) }

// Large requests of one sort take turns. They hold up neither small ones, nor those of workers.
func TestMemoryOfAllRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entered, leave := make(chan string, 100), make(chan struct{})
		in := New(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				var refusal *connect.Error
				if errors.As(err, &refusal) {
					entered <- refusal.Code().String() + " " + refusal.Meta().Get("Retry-After")
				}
				return
			}
			ReleaseMemory(r.Context())
			entered <- r.URL.Path
			<-leave
		}), testConfig())
		send := func(times int, path string, body []byte) {
			for range times {
				go post(in, path, body)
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
		for path, m := range in.limits {
			for _, b := range []*budget{m.pool.reading, m.pool.decoded} {
				if !b.free.TryAcquire(b.sizeBytes) {
					t.Fatalf("memory of %s is still held", path)
				}
				b.free.Release(b.sizeBytes)
			}
		}
	})
}

// BenchmarkWeigh compares counting with the decoding that follows it.
func BenchmarkWeigh(b *testing.B) {
	req := &heddlev1.ReportRequest{Session: 1}
	for i := range int32(500) {
		req.Reports = append(req.Reports, &heddlev1.AttemptReport{WorkflowId: make([]byte, 16), Node: i, Lease: 77, Ending: heddlev1.Ending_ENDING_SUCCEEDED, RanUs: 100, Result: []byte("1")})
	}
	message, err := proto.Marshal(req)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("count", func(b *testing.B) {
		s := make(shapeCache).shapeOf(req.ProtoReflect().Descriptor())
		for b.Loop() {
			s.elementCost(message, 0)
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
