package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Addrs picks loopback addresses that are the test's until it ends, also while
// nobody listens there. Their ports are below those that systems give to
// outgoing connections and to listeners that take any port.
func Addrs(t testing.TB, n int) []string {
	t.Helper()
	var addrs []string
	for range 1000 {
		if len(addrs) == n {
			return addrs
		}
		// The even port is given away. The odd one after it stays taken, which
		// keeps other tests, in other processes too, from picking the pair.
		port := 10_000 + 2*rand.IntN(5_000)
		guard, err := net.Listen("tcp", loopback(port+1))
		if err != nil {
			continue
		}
		l, err := net.Listen("tcp", loopback(port))
		if err != nil {
			guard.Close()
			continue
		}
		l.Close()
		t.Cleanup(func() { guard.Close() })
		addrs = append(addrs, loopback(port))
	}
	t.Fatal("no free ports")
	return nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
