package readyworker

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/heddle-io/heddle/sdk/sdkcodec"
)

// ReadCodecKeys returns the encryption for the file that the flag --codec-keys names.
func ReadCodecKeys(file string) (*sdkcodec.Encryption, error) {
	if strings.Contains(file, "key ") && strings.Contains(file, "=") { // the error of opening it would print the secrets
		return nil, errors.New("--codec-keys is set to the contents of a key file; set it to the file's path instead")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("--codec-keys: %w", err)
	}
	encryption, err := sdkcodec.NewEncryption(text)
	if err != nil {
		return nil, fmt.Errorf("--codec-keys %s: %w", file, err)
	}
	return encryption, nil
}

// MaxBytesToEncrypt returns the size of the largest value whose encrypted form has at most maxBody bytes.
func MaxBytesToEncrypt(maxBody int) int {
	const overheadBytes = 100 // for the names of the codec and the key, the nonce and the tag
	return maxBody/4*3 - overheadBytes
}
