package store

import (
	"net"
	"net/url"
	"sync"
	"testing"
)

// severed is a way to the server that can be cut: nothing comes through any more,
// and nobody is told.
type severed struct {
	dsn  string
	l    net.Listener
	work sync.WaitGroup

	mu    sync.Mutex
	conns []net.Conn
	whole bool
}

func newSevered(t *testing.T, dsn string) *severed {
	t.Helper()
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	w := &severed{whole: true}
	w.l, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	target := u.Host
	u.Host = w.l.Addr().String()
	w.dsn = u.String()
	w.work.Go(func() {
		for {
			near, err := w.l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			w.mu.Lock()
			w.conns = append(w.conns, near, far)
			w.mu.Unlock()
			w.work.Go(func() { w.pass(far, near) })
			w.work.Go(func() { w.pass(near, far) })
		}
	})
	t.Cleanup(w.close)
	return w
}

// pass on what comes, until the way is cut.
func (w *severed) pass(to, from net.Conn) {
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		w.mu.Lock()
		whole := w.whole
		w.mu.Unlock()
		if !whole {
			if err == nil {
				continue
			}
			return // the other end is not told
		}
		_, _ = to.Write(b[:n])
		if err != nil {
			to.Close()
			return
		}
	}
}

func (w *severed) cut() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.whole = false
}

func (w *severed) close() {
	w.l.Close()
	w.mu.Lock()
	for _, c := range w.conns {
		c.Close()
	}
	w.mu.Unlock()
	w.work.Wait()
}
