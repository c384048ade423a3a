// Package cafile reads a file of CA certificates, and follows its changes. Kubernetes and cert-manager replace such files
// while programs run. The package starts no goroutine.
package cafile

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/text/textfile"
)

// rereadInterval is the least time between two reads of a file.
const rereadInterval = time.Second

// File is a file of certificates in PEM. It is safe for concurrent use.
type File struct {
	path string

	mu      sync.Mutex
	readAt  time.Time
	content []byte
	pool    *x509.CertPool
}

// Open reads a file, which must have at least one certificate.
func Open(path string) (*File, error) {
	f := &File{path: path}
	if err := f.read(); err != nil {
		return nil, err
	}
	return f, nil
}

// Pool returns the certificates that the file has now. It returns the same pointer until they change. For a nil File it
// returns nil, which means the system's certificates.
func (f *File) Pool() *x509.CertPool {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.readAt) >= rereadInterval {
		_ = f.read() // in the middle of a replacement, the earlier certificates still count
	}
	return f.pool
}

func (f *File) read() error {
	f.readAt = time.Now()
	content, err := os.ReadFile(f.path)
	if err != nil {
		return err
	}
	if f.pool != nil && bytes.Equal(content, f.content) {
		return nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(textfile.AsUTF8(content)) {
		return fmt.Errorf("there is no PEM certificate in %s", f.path)
	}
	f.content, f.pool = content, pool
	return nil
}
