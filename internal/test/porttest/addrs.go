package porttest

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Reserve picks a free loopback port. No other call picks it until guard is
// closed, in this process or another, even while nothing listens on the port.
// It is below the ports that systems give to outgoing connections and to
// listeners that take any port.
func Reserve() (port int, guard io.Closer, err error) {
	for range 1000 {
		// The caller gets the even port. The guard listens on the odd one after it.
		port = 10_000 + 2*rand.IntN(5_000)
		guard, err = net.Listen("tcp", Loopback(port+1))
		if err != nil {
			continue
		}
		probe, err := net.Listen("tcp", Loopback(port))
		if err != nil {
			guard.Close()
			continue
		}
		probe.Close()
		return port, guard, nil
	}
	return 0, nil, errors.New("no free port between 10000 and 20000")
}

// Port reserves a port until the test ends.
func Port(t testing.TB) int {
	t.Helper()
	port, guard, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { guard.Close() })
	return port
}

// Addrs reserves n loopback addresses until the test ends.
func Addrs(t testing.TB, n int) []string {
	t.Helper()
	addrs := make([]string, n)
	for i := range addrs {
		addrs[i] = Loopback(Port(t))
	}
	return addrs
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
