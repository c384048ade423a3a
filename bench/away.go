package main

import (
	"bytes"
	"net"
	"net/url"
	"time"
)

// farAway returns the address of a database behind a relay, through which a round trip takes so much longer.
// stop closes the relay; its connections end with those of the peer.
func farAway(dsn string, roundTrip time.Duration) (through string, stop func(), err error) {
	u, err := url.Parse(dsn)
	if err != nil {
		return "", nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	go func(target string) {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			go delay(far, near, roundTrip/2)
			go delay(near, far, roundTrip/2)
		}
	}(u.Host)
	u.Host = l.Addr().String()
	return u.String(), func() { l.Close() }, nil
}

// delay passes bytes on, each so much later than it has come.
func delay(to, from net.Conn, by time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	line := make(chan packet, 1024)
	go func() {
		defer close(line)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			line <- packet{time.Now().Add(by), bytes.Clone(buffer[:n])}
			if err != nil {
				return
			}
		}
	}()
	defer to.Close()
	for p := range line {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.data); err != nil {
			from.Close()
		}
	}
}
