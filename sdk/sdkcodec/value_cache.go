package sdkcodec

import (
	"bytes"
	"sync"
)

// valueCache keeps large values in memory. It evicts at random: a flow reads its values in the same order
// in each round, so evicting the oldest would miss every time once they do not all fit.
type valueCache struct {
	maxBytes int

	mu     sync.Mutex
	values map[string][]byte // the values are never changed
	bytes  int
}

func newValueCache(maxBytes int) *valueCache {
	return &valueCache{maxBytes: maxBytes, values: map[string][]byte{}}
}

func (c *valueCache) get(name string) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached, ok := c.values[name]
	return cached, ok
}

// add keeps a copy of a value, if that fits.
func (c *valueCache) add(name string, value []byte) {
	if len(value) > c.maxBytes {
		return
	}
	value = bytes.Clone(value)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(name)
	for other := range c.values {
		if c.bytes+len(value) <= c.maxBytes {
			break
		}
		c.remove(other)
	}
	c.values[name] = value
	c.bytes += len(value)
}

// remove forgets a value, if it is there. The caller holds c.mu.
func (c *valueCache) remove(name string) {
	c.bytes -= len(c.values[name])
	delete(c.values, name)
}
