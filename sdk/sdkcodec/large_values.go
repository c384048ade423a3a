package sdkcodec

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/heddle-io/heddle/internal/payload"
)

// Store is external storage for large values, such as an S3 bucket. It must be safe for concurrent use, and its methods
// must return when their context is done. A name consists of 64 hexadecimal digits, and always refers to the same
// value.
type Store interface {
	// Put stores a value durably. If the name already exists, Put must succeed and reset the value's time to live.
	Put(ctx context.Context, name string, value []byte) error
	// Get returns a value, or an error if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
}

// LargeValuesConfig has the settings of [LargeValues]. Only Store is required.
type LargeValuesConfig struct {
	Store Store
	// ThresholdBytes is the size above which a value is offloaded to the store. The default is 128 KiB. With
	// [math.MaxInt], the codec reads existing values but offloads no new ones.
	ThresholdBytes int
	// CacheBytes is the size of the in-memory cache, which avoids fetching a flow's values on every replay. The default
	// is 64 MiB. A negative value disables the cache.
	CacheBytes int
	// Timeout is how long one call of the store may take. Default 1 minute.
	Timeout time.Duration
}

// LargeValues offloads large payloads to a [Store], so that Heddle stores only their hash. It never deletes a value.
// List it after the other codecs. It is safe for concurrent use.
type LargeValues struct {
	cfg   LargeValuesConfig
	cache *valueCache
	puts  *recentPuts
}

var validValueName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// NewLargeValues returns the codec. It does not call the store.
func NewLargeValues(cfg LargeValuesConfig) (*LargeValues, error) {
	switch {
	case cfg.Store == nil:
		return nil, errors.New("large values: Store is nil; set it to the storage for large values")
	case cfg.ThresholdBytes < 0:
		return nil, fmt.Errorf("large values: ThresholdBytes %d: must not be negative", cfg.ThresholdBytes)
	case cfg.Timeout < 0:
		return nil, fmt.Errorf("large values: Timeout %v: must not be negative", cfg.Timeout)
	}
	cfg.ThresholdBytes = cmp.Or(cfg.ThresholdBytes, 128<<10)
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Minute)
	return &LargeValues{cfg: cfg, cache: newValueCache(cmp.Or(cfg.CacheBytes, 64<<20)), puts: &recentPuts{byName: map[string]*put{}}}, nil
}

// Name returns "large-value".
func (*LargeValues) Name() string { return payload.LargeValuesName }

// Encode puts a large value into the store, and returns its name. For a small value, it returns nil.
func (l *LargeValues) Encode(ctx context.Context, value []byte) ([]byte, error) {
	if len(value) <= l.cfg.ThresholdBytes {
		return nil, nil
	}
	name := nameOf(value)
	err := l.puts.once(ctx, name, func() error {
		ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
		defer cancel()
		err := l.cfg.Store.Put(ctx, name, value)
		if err == nil {
			l.cache.add(name, value)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("put %s: %w", name, err)
	}
	return []byte(name), nil
}

// Decode fetches the value that encoded refers to, and verifies its hash.
func (l *LargeValues) Decode(ctx context.Context, encoded []byte) ([]byte, error) {
	name := string(encoded)
	if !validValueName.MatchString(name) { // whoever submits a job must not choose a path in the store
		return nil, errors.New("the reference to the stored value is corrupt")
	}
	if cached, ok := l.cache.get(name); ok {
		return bytes.Clone(cached), nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	value, err := l.cfg.Store.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", name, err)
	}
	if nameOf(value) != name {
		return nil, fmt.Errorf("get %s: the store returned %d bytes that do not match the value's hash; restore the value in the store", name, len(value))
	}
	l.cache.add(name, value)
	return value, nil
}

func nameOf(value []byte) string { return fmt.Sprintf("%x", sha256.Sum256(value)) }
