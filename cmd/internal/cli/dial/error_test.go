package dial

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// An engine may die at any point of its answer.
func TestBrokenConnectionIsNoAnswer(t *testing.T) {
	const header = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n"
	for _, sent := range []string{"", header[:20], header, header + `{"workflow":`} {
		for _, reset := range []bool{false, true} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				conn, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				io.WriteString(conn, sent)
				if reset {
					conn.(*net.TCPConn).SetLinger(0)
				}
				conn.Close()
			}))
			target := Target{Addrs: []string{server.URL}}
			e, err := target.Open()
			if err != nil {
				t.Fatal(err)
			}
			_, err = e.Workflows.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{}))
			if said := target.Explain(err); !NoAnswer(said) || !strings.HasPrefix(said.Error(), server.URL+": ") {
				t.Errorf("after %q, reset %v: %v", sent, reset, err)
			}
			server.Close()
		}
	}
}
