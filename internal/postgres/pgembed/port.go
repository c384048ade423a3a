package pgembed

import (
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

func (s *Server) portFile() string { return filepath.Join(s.cfg.Dir, "port") }

// keptPort is the port that was written down; 0: none.
func (s *Server) keptPort() int {
	text, err := os.ReadFile(s.portFile())
	port, bad := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 16)
	if err != nil || bad != nil {
		return 0
	}
	return int(port)
}

// picker picks the port of the first start, so that the addresses that people have
// written down go on working, and free ones after that.
func (s *Server) picker() func() (int, error) {
	tried := false
	return func() (int, error) {
		kept := s.keptPort()
		if kept != 0 && !tried {
			tried = true
			return kept, nil
		}
		port, err := freePort()
		if err == nil && kept != 0 {
			s.cfg.Logger.Warn("another program is using the usual port, so postgres uses a different port until the next start", "taken", kept, "port", port)
		}
		return port, err
	}
}

// keepPort writes the port down, unless that was done before.
func (s *Server) keepPort() error {
	if s.keptPort() != 0 {
		return nil
	}
	return os.WriteFile(s.portFile(), []byte(strconv.Itoa(s.port)+"\n"), 0o644)
}

// freePort picks a port below those that systems give to outgoing connections:
// nobody takes it on the way to the server, or while that is down.
func freePort() (int, error) {
	for range 100 {
		port := 30_000 + rand.IntN(2_768)
		if l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
			return port, l.Close()
		}
	}
	return 0, errors.New("no free port")
}
