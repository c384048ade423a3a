package port

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/porttest"
)

// Whoever is at the wrong door learns so, on both sides.
func TestRefusals(t *testing.T) {
	ca, other := porttest.New(t), porttest.New(t)
	secure := func(a *porttest.Authority, node, names string) *Identity {
		if node == names {
			return identity(t, node, a.Issue(t, node, nil))
		}
		return identity(t, names, a.Issue(t, names, nil)) // and lies about its id
	}
	for _, c := range []struct {
		name   string
		dials  Config
		listen Config
		says   string // in the dialler's error
		logs   string // in the listener's log
	}{
		{name: "another node at this address", dials: Config{Node: "a"}, listen: Config{Node: "c"},
			says: `expected node "b" at this address, but this is node "c"`, logs: "--advertise"},
		{name: "the same ID", dials: Config{Node: "a"}, listen: Config{Node: "a"}, says: "give that node a different --node-id", logs: "--node-id"},
		{name: "plaintext to TLS", dials: Config{Node: "a"}, listen: Config{Node: "b", Identity: secure(ca, "b", "b")},
			says: "that node only accepts TLS", logs: "it does not use TLS"},
		{name: "TLS to plaintext", dials: Config{Node: "a", Identity: secure(ca, "a", "a")}, listen: Config{Node: "b"},
			says: "that node does not use TLS"},
		{name: "the listener's CA is another", dials: Config{Node: "a", Identity: secure(ca, "a", "a")}, listen: Config{Node: "b", Identity: secure(other, "b", "b")},
			says: "this node's --tls-ca did not sign that node's certificate"},
		{name: "the dialler's CA is another", listen: Config{Node: "b", Identity: secure(ca, "b", "b")},
			dials: Config{Node: "a", Identity: func() *Identity {
				i := secure(other, "a", "a")
				i.now.ca = secure(ca, "x", "x").now.ca // it trusts the listener all the same
				return i
			}()},
			says: "that node's --tls-ca did not sign this node's certificate"},
		{name: "the dialler's certificate names another", dials: Config{Node: "a", Identity: secure(ca, "a", "x")}, listen: Config{Node: "b", Identity: secure(ca, "b", "b")},
			says: `does not name node "a"`, logs: "heddle:a"},
		{name: "the listener's certificate names another", dials: Config{Node: "a", Identity: secure(ca, "a", "a")}, listen: Config{Node: "b", Identity: secure(ca, "b", "x")},
			says: `does not name node "b" (its names are ["x"])`},
		{name: "no CA at the listener", dials: Config{Node: "a", Identity: secure(ca, "a", "a")},
			listen: Config{Node: "b", Identity: func() *Identity { f := ca.Issue(t, "b", nil); f.CA = ""; return identity(t, "b", f) }()},
			says:   "that node has no --tls-ca"},
		{name: "no CA at the dialler", listen: Config{Node: "b", Identity: secure(ca, "b", "b")},
			dials: Config{Node: "a", Identity: func() *Identity { f := ca.Issue(t, "a", nil); f.CA = ""; return identity(t, "a", f) }()},
			says:  "this node has no --tls-ca"},
	} {
		t.Run(c.name, func(t *testing.T) {
			from, to := start(t, c.dials), start(t, c.listen)
			for range 3 {
				conn, err := from.Raft().Dial("b", to.addr, 10*time.Second)
				if err == nil {
					conn.Close()
					t.Fatal("it gets in")
				}
				if !strings.Contains(err.Error(), c.says) {
					t.Errorf("%q is not said in: %v", c.says, err)
				}
			}
			if c.logs == "" {
				return
			}
			if n := strings.Count(to.log.String(), "refused"); n != 1 || !strings.Contains(to.log.String(), c.logs) {
				t.Errorf("logged %d times, want once, with %q:\n%s", n, c.logs, to.log)
			}
		})
	}
}

// Clients of the API that mistake the protocol read why.
func TestWrongScheme(t *testing.T) {
	ca := porttest.New(t)
	plain, secure := start(t, Config{Node: "a"}), start(t, Config{Node: "b", Identity: identity(t, "b", ca.Issue(t, "b", nil))})
	if got, err := get(t, &http.Transport{}, "http://"+secure.addr+"/proto"); err != nil || !strings.Contains(got, "call it with https://") {
		t.Errorf("http to https: %q, %v", got, err)
	}
	if _, err := get(t, Transport(nil, nil, nil), "http://"+secure.addr+"/proto"); err == nil || !strings.Contains(Explain(err).Error(), "that node only accepts TLS") {
		t.Errorf("h2c to https: %v", err)
	}
	if _, err := get(t, &http.Transport{TLSClientConfig: ca.Client()}, "https://"+plain.addr+"/proto"); err == nil || !strings.Contains(err.Error(), "HTTP response to HTTPS client") {
		t.Errorf("https to http: %v", err)
	}
}

// A node of a later version is told to be of the same one.
func TestAnotherVersion(t *testing.T) {
	n := start(t, Config{Node: "a"})
	c, err := net.Dial("tcp", n.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte{helloByte, helloVersion + 1}); err != nil {
		t.Fatal(err)
	}
	a, err := readAnswer(c)
	if err != nil || a.ok || !strings.Contains(a.text, "same version") {
		t.Errorf("%+v, %v", a, err)
	}
}

// What is no engine is not taken for one.
func TestNoEngine(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			io.WriteString(c, "220 mail.example.org ESMTP\r\n")
			c.Close()
		}
	}()
	defer l.Close()
	n := start(t, Config{Node: "a"})
	if _, err := n.Raft().Dial("b", l.Addr().String(), 10*time.Second); err == nil {
		t.Error("a mail server is taken for a node")
	}
}

func FuzzHello(f *testing.F) {
	f.Add(hello{"a", "b"}.encode()[1:])
	f.Add(answer{false, "a"}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := readHello(bytes.NewReader(b)); err == nil && !bytes.HasPrefix(b, h.encode()[1:]) {
			t.Errorf("%x is read as %+v", b, h)
		}
		if a, err := readAnswer(bytes.NewReader(b)); err == nil && !bytes.HasPrefix(b, a.encode()) {
			t.Errorf("%x is read as %+v", b, a)
		}
	})
}
