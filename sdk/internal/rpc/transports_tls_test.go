package rpc

import (
	"crypto/tls"
	"testing"
)

// A transport changes its configuration at its first use, while others may be reading theirs.
func TestTransportsDoNotChangeTheCallersTLSConfig(t *testing.T) {
	config := &tls.Config{}
	NewTransports(config, 1).CloseIdle()
	if len(config.NextProtos) > 0 {
		t.Errorf("the caller's configuration has got the protocols %q", config.NextProtos)
	}
}
