package access

import (
	"crypto/rand"
	"crypto/sha256"
)

// NewSecret returns a secret that begins with prefix, and its hash. Only the hash is stored.
// It needs no salt, because 128 random bits cannot be guessed.
func NewSecret(prefix string) (secret string, hash []byte) {
	secret = prefix + rand.Text()
	return secret, Hash(secret)
}

// Hash returns the hash that is stored in place of a secret.
func Hash(secret string) []byte {
	hash := sha256.Sum256([]byte(secret))
	return hash[:]
}
