// Package sdkcodec provides two codecs for heddle.ClientConfig.Codecs: [Encryption] and [LargeValues]. See
// docs/codecs.md for their usage, their storage formats, and the data that remains in plaintext. The package starts no
// goroutines.
package sdkcodec

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/payload/keyfile"
)

const (
	keyBytes   = 32
	nonceBytes = 12
)

// Encryption encrypts payloads with AES-256-GCM. It encrypts with the active key in its key file, and can decrypt with
// any key in the file. Encryption is deterministic, so that engines can detect duplicates. It is safe for concurrent
// use.
type Encryption struct {
	keys  map[string]*encryptionKey
	inUse string
	// hashSecret is a pointer, like the keys, so that printing an Encryption shows no secret.
	hashSecret *[]byte
}

// encryptionKey is what is derived from the secret of one key.
type encryptionKey struct {
	cipher      cipher.AEAD
	nonceSecret []byte
}

// NewEncryption returns an encryption codec, given the contents of a key file created by "heddle codec add-key".
func NewEncryption(keyFile []byte) (*Encryption, error) {
	file, err := keyfile.Parse(keyFile)
	if err != nil {
		return nil, fmt.Errorf("key file: %w", err)
	}
	e := &Encryption{keys: map[string]*encryptionKey{}, inUse: file.InUse}
	if file.HashSecret != nil {
		e.hashSecret = new(file.HashSecret)
	}
	for name, secret := range file.Secrets {
		e.keys[name], err = deriveKey(secret)
		if err != nil {
			return nil, fmt.Errorf("key %q: %w", name, err)
		}
	}
	return e, nil
}

func deriveKey(secret []byte) (*encryptionKey, error) {
	derived, err := hkdf.Key(sha256.New, secret, nil, "heddle aes-gcm", 2*keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived[:keyBytes])
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	return &encryptionKey{cipher: gcm, nonceSecret: derived[keyBytes:]}, err
}

// Name returns "aes-gcm".
func (*Encryption) Name() string { return payload.EncryptionName }

// Encode encrypts a value with the key that is in use. It returns nil if the file says "use none".
func (e *Encryption) Encode(_ context.Context, value []byte) ([]byte, error) {
	if e.inUse == keyfile.None {
		return nil, nil
	}
	key := e.keys[e.inUse]
	// GCM must never get one nonce for two different values. A keyed hash of the value ensures that as well as a random nonce does.
	nonce := keyedHash(key.nonceSecret, value)[:nonceBytes]
	head := append([]byte(e.inUse+":"), nonce...)
	return key.cipher.Seal(head, nonce, value, []byte(e.inUse)), nil
}

// Decode decrypts a value. It returns an error if the key is not in the key file, or if the ciphertext was modified.
func (e *Encryption) Decode(_ context.Context, encrypted []byte) ([]byte, error) {
	name, rest, _ := bytes.Cut(encrypted, []byte(":"))
	if len(rest) < nonceBytes {
		return nil, errors.New("the encrypted value is corrupt")
	}
	key := e.keys[string(name)]
	if key == nil {
		return nil, fmt.Errorf("the key %.32q is not in this program's key file; restart the program with a file that has the key", name)
	}
	value, err := key.cipher.Open(nil, rest[:nonceBytes], rest[nonceBytes:], name)
	if err != nil {
		return nil, fmt.Errorf("the encrypted value is corrupt, or the key %q had a different secret when the value was encrypted", name)
	}
	return value, nil
}

// HashUniqueKey implements heddle.UniqueKeyHasher, using the "hash" line of the key file. If there is no such line, ok
// is false.
func (e *Encryption) HashUniqueKey(key string) (hash [16]byte, ok bool) {
	if e.hashSecret == nil {
		return hash, false
	}
	return [16]byte(keyedHash(*e.hashSecret, []byte(key))), true
}

func keyedHash(secret, value []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write(value)
	return mac.Sum(nil)
}
