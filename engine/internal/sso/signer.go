package sso

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// signer turns values into signed texts that expire, and back. The texts are JSON Web Tokens.
type signer struct {
	secret string
	site   string // keeps apart installations that were given the same secret
}

var errExpired = errors.New("expired")

// key returns another key for each purpose, so that a text is never taken for something else.
func (s signer) key(purpose string) []byte {
	mac := hmac.New(sha256.New, []byte(s.secret))
	mac.Write([]byte(s.site + "\n" + purpose))
	return mac.Sum(nil)
}

func (s signer) sign(purpose string, value any, expires time.Time) (string, error) {
	key, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: s.key(purpose)}, nil)
	if err != nil {
		return "", err
	}
	return jwt.Signed(key).Claims(value).Claims(jwt.Claims{Expiry: jwt.NewNumericDate(expires)}).Serialize()
}

// verify reads a text of sign into value. It returns errExpired if the text is genuine but too old.
func (s signer) verify(purpose, text string, value any) (expires time.Time, err error) {
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.HS256})
	if err != nil {
		return time.Time{}, err
	}
	var standard jwt.Claims
	if err := token.Claims(s.key(purpose), &standard, value); err != nil {
		return time.Time{}, err
	}
	expires = standard.Expiry.Time()
	if !time.Now().Before(expires) {
		return time.Time{}, errExpired
	}
	return expires, nil
}
