package access

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/heddle-io/heddle/internal/test/await"
)

// pair is a connection within this machine: the socket of the client, and both
// addresses as the server has them.
type pair struct {
	client       int
	local, there netip.AddrPort
}

// inode is what /proc calls the client's socket.
func (p pair) inode(t *testing.T) uint32 {
	t.Helper()
	var stat unix.Stat_t
	if err := unix.Fstat(p.client, &stat); err != nil {
		t.Fatal(err)
	}
	return uint32(stat.Ino)
}

// connect calls a listener with a bare socket of a family, made by the user uid,
// if this process may do that.
func connect(t *testing.T, listen string, family int, uid int) pair {
	t.Helper()
	l, err := net.Listen("tcp", listen)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	var to unix.Sockaddr = &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}
	if family == unix.AF_INET6 {
		six := &unix.SockaddrInet6{Port: port, Addr: netip.MustParseAddr("::1").As16()}
		if host := l.Addr().(*net.TCPAddr).IP; host.To4() != nil {
			six.Addr = netip.MustParseAddr("::ffff:127.0.0.1").As16()
		}
		to = six
	}
	// The thread is not used again: its user stays changed.
	made := make(chan int)
	go func() {
		runtime.LockOSThread()
		unix.Setfsuid(uid)
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Error(err)
		}
		made <- fd
	}()
	p := pair{client: <-made}
	t.Cleanup(func() { unix.Close(p.client) })
	if err := unix.Connect(p.client, to); err != nil {
		t.Fatal(err)
	}
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	for to, from := range map[*netip.AddrPort]net.Addr{&p.local: c.LocalAddr(), &p.there: c.RemoteAddr()} {
		*to, err = addressed(from.String())
		if err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// Both ways of asking the kernel find the socket, whatever family it is of.
func TestLookUp(t *testing.T) {
	for name, c := range map[string]struct {
		listen string
		family int
	}{
		"IPv4": {"127.0.0.1:0", unix.AF_INET}, "IPv6": {"[::1]:0", unix.AF_INET6}, "IPv4 from a socket for IPv6": {"127.0.0.1:0", unix.AF_INET6},
		"IPv4 at a listener for both": {":0", unix.AF_INET},
	} {
		t.Run(name, func(t *testing.T) {
			p := connect(t, c.listen, c.family, os.Geteuid())
			want := socket{uid: uint32(os.Geteuid()), inode: p.inode(t)}
			for way, ask := range map[string]func(_, _ netip.AddrPort) (socket, error){"sock_diag": diagnose, "proc": find, "either": lookUp} {
				got, err := ask(p.there, p.local)
				got.cookie = 0
				if err != nil || got != want {
					t.Errorf("%s: %+v, %v, want %+v", way, got, err, want)
				}
				if _, err := ask(p.there, netip.AddrPortFrom(p.local.Addr(), 1)); err == nil {
					t.Errorf("%s finds a connection that is none", way)
				}
			}
		})
	}
}

// asRequest is a request over the connection.
func (p pair) asRequest() *http.Request {
	r := request(from(p.there.String()))
	return r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, net.Addr(net.TCPAddrFromAddrPort(p.local))))
}

// refusedFor reports whether a refusal has a text and the way in; "": there is none.
func refusedFor(err error, text string) bool {
	if err == nil || text == "" {
		return err == nil && text == ""
	}
	return strings.Contains(err.Error(), text) && strings.HasSuffix(err.Error(), toLetIn)
}

// Who made the socket decides, what program has it, and that one has it at all.
func TestJudge(t *testing.T) {
	own := os.Geteuid()
	if err := judge(connect(t, "127.0.0.1:0", unix.AF_INET, own).asRequest()); err != nil {
		t.Errorf("a program of the engine's user: %v", err)
	}
	if own == 0 { // who is not root cannot make a socket of somebody else
		for _, uid := range []int{33, nobody} {
			if err := judge(connect(t, "127.0.0.1:0", unix.AF_INET, uid).asRequest()); !errors.Is(err, errOtherUser) {
				t.Errorf("a program of user %d: %v", uid, err)
			}
		}
	}
	for _, c := range []struct {
		own, uid uint32
		want     string
	}{
		{0, 0, ""}, {33, 33, ""}, {33, 0, ""}, {nobody, 0, ""},
		{0, 33, "the engine runs as user 0, and the caller as user 33"}, {33, 34, "the caller as user 34"}, {0, nobody, "outside this container"},
		{nobody, nobody, "only accepts calls from root: the caller runs as user 65534, and the engine as user 65534"},
	} {
		if err := distrusts(c.own, c.uid); !refusedFor(err, c.want) {
			t.Errorf("an engine of user %d, a caller of user %d: %v, want %q", c.own, c.uid, err, c.want)
		}
	}

	outside := connect(t, "127.0.0.1:0", unix.AF_INET, own)
	outside.there = netip.MustParseAddrPort("127.0.0.9:1")
	if err := judge(outside.asRequest()); !refusedFor(err, "this kernel has no socket at 127.0.0.9:1") {
		t.Errorf("a caller without a socket: %v", err)
	}

	// The kernel forgets whose a socket was when its program closes it.
	gone := connect(t, "127.0.0.1:0", unix.AF_INET, own)
	if err := unix.Shutdown(gone.client, unix.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	if err := judge(gone.asRequest()); err != nil {
		t.Errorf("a program that has said all it had to: %v", err)
	}
	unix.Close(gone.client)
	if err := judge(gone.asRequest()); !errors.Is(err, errUnseen) {
		t.Errorf("a program that has hung up: %v", err)
	}
}

// A proxy that runs as the engine's user is known by its name.
func TestRelay(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	call := func(as string) error {
		t.Helper()
		if err := os.WriteFile("/proc/self/comm", []byte(as), 0); err != nil {
			t.Fatal(err)
		}
		return judge(connect(t, "127.0.0.1:0", unix.AF_INET, os.Geteuid()).asRequest())
	}
	defer call(strings.TrimSpace(string(name)))
	for _, as := range []string{"nginx", "haproxy", "caddy", "apache2"} {
		if err := call(as); !errors.Is(err, errRelayed) || !refusedFor(err, "belongs to "+as) {
			t.Errorf("%s: %v", as, err)
		}
	}
	if err := call("shop"); err != nil {
		t.Errorf("another program: %v", err)
	}
}

// A socket that no process here has open belongs to one in another container.
func TestUnseen(t *testing.T) {
	p := connect(t, "127.0.0.1:0", unix.AF_INET, os.Geteuid())
	s := socket{uid: 1<<32 - 2, inode: p.inode(t)} // no process here is that user's
	if err := holder(s); err != nil {
		t.Errorf("a socket of this process: %v", err)
	}
	// It is under way between two ends of a socket pair, and so it lives.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	if err := unix.Sendmsg(ends[0], []byte{0}, unix.UnixRights(p.client), nil, 0); err != nil {
		t.Fatal(err)
	}
	null, err := unix.Open(os.DevNull, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(null)
	if err := unix.Dup3(null, p.client, unix.O_CLOEXEC); err != nil { // closes it here
		t.Fatal(err)
	}
	if got, err := lookUp(p.there, p.local); err != nil || got.inode != s.inode {
		t.Fatalf("the socket does not live: %+v, %v", got, err)
	}
	if err := holder(s); !errors.Is(err, errUnseen) {
		t.Errorf("a socket that nobody here has: %v", err)
	}
}

// Connections that arrive during a pass over the open files wait for the next one. Each gets the verdict on its own socket.
func TestConnectionsShareASearch(t *testing.T) {
	own := socket{inode: connect(t, "127.0.0.1:0", unix.AF_INET, os.Geteuid()).inode(t)}
	other := socket{inode: connect(t, "127.0.0.1:0", unix.AF_INET, os.Geteuid()).inode(t)}
	unseen := socket{uid: 1<<32 - 2}

	slow := holderSearch{socket: own, verdict: make(chan error)} // its pass lasts until the verdict is read
	if holderSearches.Add(slow) {
		go runHolderSearches()
	}
	await.Until(t, "the slow pass has begun", func() bool { return holderSearches.Len() == 0 })
	sockets := []socket{own, unseen, own, other, unseen}
	errs := make(chan error, len(sockets))
	for _, s := range sockets {
		go func() {
			err := holder(s)
			if (s == unseen) != (err != nil) {
				t.Errorf("the socket %+v: %v", s, err)
			}
			errs <- err
		}()
	}
	await.Until(t, "all connections have arrived", func() bool { return holderSearches.Len()+len(errs) >= len(sockets) })
	if len(errs) > 0 {
		t.Errorf("%d connections have searched by themselves", len(errs))
	}
	await.Receive(t, "the slow pass ends", slow.verdict)
	for range sockets {
		await.Receive(t, "a call ends", errs)
	}
}

// An engine that is not root judges by who there is.
func TestAmong(t *testing.T) {
	init, sshd := process{"systemd", "0", 0}, process{"sshd", "1", 500}
	master, worker := process{"nginx", "1", 0}, process{"nginx", "70", 33}
	for name, c := range map[string]struct {
		closed map[string]process
		uid    uint32
		want   string
	}{
		"somebody at a desk":             {map[string]process{"1": init, "60": sshd}, 500, ""},
		"root, beside a proxy":           {map[string]process{"1": init, "70": master, "71": worker}, 0, ""},
		"a proxy that has changed":       {map[string]process{"1": init, "60": sshd, "80": {"haproxy", "1", 500}}, 500, "so does the possible proxy haproxy (process 80)"},
		"a proxy that is root":           {map[string]process{"1": init, "80": {"haproxy", "1", 0}}, 0, "so does the possible proxy haproxy (process 80)"},
		"nobody here":                    {map[string]process{"1": init}, 500, "another container"},
		"a container without root":       {nil, 0, "another container"},
		"one that ended in the meantime": {map[string]process{"90": {uid: nobody}}, 500, "another container"},
	} {
		if err := among(c.closed, c.uid); !refusedFor(err, c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// The kernel is asked once per connection, by HTTP/1.1 and HTTP/2.
func TestAskedOncePerConnection(t *testing.T) {
	for name, two := range map[string]bool{"HTTP/1.1": false, "HTTP/2": true} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Int32
			g := NewGate(Config{})
			g.judge = func(r *http.Request) error { asked.Add(1); return judge(r) }
			s := httptest.NewUnstartedServer(g.Wrap(Require(Admin, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Proto", r.Proto)
			}))))
			s.Config.ConnContext = Remember
			s.Config.Protocols = new(http.Protocols)
			s.Config.Protocols.SetHTTP1(true)
			s.Config.Protocols.SetUnencryptedHTTP2(true)
			s.Start()
			defer s.Close()
			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(!two)
			transport.Protocols.SetUnencryptedHTTP2(two)
			defer transport.CloseIdleConnections()
			for range 3 {
				res, err := (&http.Client{Transport: transport}).Get(s.URL)
				if err != nil {
					t.Fatal(err)
				}
				res.Body.Close()
				if res.StatusCode != http.StatusOK || !strings.HasPrefix(res.Header.Get("Proto"), name) {
					t.Errorf("%s over %s", res.Status, res.Header.Get("Proto"))
				}
			}
			if n := asked.Load(); n != 1 {
				t.Errorf("asked %d times", n)
			}
		})
	}
}

func BenchmarkJudge(b *testing.B) {
	s := httptest.NewServer(nil)
	defer s.Close()
	c, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	r := request(from(c.LocalAddr().String()))
	r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, c.RemoteAddr()))
	b.Run("a connection that is known", func(b *testing.B) {
		for b.Loop() {
			if err := judge(r); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("a new connection", func(b *testing.B) {
		for b.Loop() {
			judged.by = nil
			if err := judge(r); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// A repeat caller is found without scanning newer processes.
func TestRecentCallersAreSearchedFirst(t *testing.T) {
	start := func(files ...*os.File) string {
		cmd := exec.CommandContext(t.Context(), "sleep", "600")
		cmd.ExtraFiles = files
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
		return strconv.Itoa(cmd.Process.Pid)
	}
	var callers []string
	for range maxRecentCallers + 1 {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		s := socket{uid: uint32(os.Geteuid()), inode: pair{client: fd}.inode(t)}
		file := os.NewFile(uintptr(fd), "socket")
		callers = append(callers, start(file))
		if err := errors.Join(file.Close(), holder(s)); err != nil {
			t.Fatal(err)
		}
	}
	start() // newer than every caller

	order, err := processes()
	if err != nil {
		t.Fatal(err)
	}
	slices.Reverse(callers)
	want := append([]string{"self"}, callers[:maxRecentCallers]...)
	if got := order[:len(want)]; !slices.Equal(got, want) {
		t.Errorf("the search begins with %v, want %v", got, want)
	}
	if rest := order[len(want):]; !slices.Contains(rest, callers[maxRecentCallers]) || slices.Contains(rest, callers[0]) {
		t.Errorf("the search continues with %v; want the oldest caller, and not the newest one again", rest)
	}
}
