package link

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// rows are replicas as the database has them.
type rows map[string]row

type row struct {
	addresses []string
	key       []byte
}

func (r rows) Find(_ context.Context, name string) ([]string, []byte, error) {
	return r[name].addresses, r[name].key, nil
}

func (r rows) Knows(_ context.Context, key []byte) bool {
	for _, row := range r {
		if bytes.Equal(row.key, key) {
			return true
		}
	}
	return false
}

// serve starts a replica that says its name, and returns its end and its address.
func serve(t *testing.T, all rows, name string) (*Link, string) {
	t.Helper()
	l, err := New()
	if err != nil {
		t.Fatal(err)
	}
	l.Replicas = all
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	s := &http.Server{Protocols: &protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })}
	go s.Serve(l.Listener(inner))
	t.Cleanup(func() { s.Close() })
	return l, inner.Addr().String()
}

func call(t *testing.T, from *Link, name string) (string, error) {
	t.Helper()
	transport := from.Transport()
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport}).Get(URL(name))
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return string(body), err
}

// An address may lead to somebody else, as 127.0.0.1 does in each pod. The key tells.
func TestTheKeyTellsTheRightAddress(t *testing.T) {
	all := rows{}
	a, at := serve(t, all, "a")
	b, near := serve(t, all, "b")
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	all["a"] = row{[]string{closed.Addr().String(), near, at}, a.Key()}
	all["b"] = row{[]string{near}, b.Key()}
	if got, err := call(t, b, "a"); err != nil || got != "a" {
		t.Errorf("%q answers, %v", got, err)
	}
	all["a"] = row{[]string{near}, a.Key()}
	if got, err := call(t, b, "a"); err == nil || !strings.Contains(err.Error(), "another program responds at its address") {
		t.Errorf("%q answers, %v", got, err)
	}
}

// Who is not in the database is not let in.
func TestStrangersAreRefused(t *testing.T) {
	all := rows{}
	a, at := serve(t, all, "a")
	all["a"] = row{[]string{at}, a.Key()}
	stranger, err := New()
	if err != nil {
		t.Fatal(err)
	}
	stranger.Replicas = all
	if got, err := call(t, stranger, "a"); err == nil {
		t.Errorf("%q answers a stranger", got)
	}
	all["stranger"] = row{nil, stranger.Key()}
	if got, err := call(t, stranger, "a"); err != nil || got != "a" {
		t.Errorf("%q answers, %v", got, err)
	}
	if _, err := call(t, a, "stranger"); err == nil || !strings.Contains(err.Error(), "no address") {
		t.Error(err)
	}
}

func TestAddresses(t *testing.T) {
	t.Setenv("POD_IP", "10.1.2.3")
	if got := Addresses(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5}); !slices.Equal(got, []string{"127.0.0.1:5"}) {
		t.Errorf("of one address: %q", got)
	}
	got := Addresses(&net.TCPAddr{IP: net.IPv6unspecified, Port: 5})
	if got[0] != "10.1.2.3:5" || !slices.Contains(got, "127.0.0.1:5") {
		t.Errorf("of all addresses: %q", got)
	}
}
