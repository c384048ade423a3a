package flow

import "fmt"

// MessageHeaderBytes is how large the names and values of a message's headers may be together.
const MessageHeaderBytes = 32 << 10

// HeaderBytes returns the size of the names and values.
func HeaderBytes(headers map[string]string) (size int) {
	for name, value := range headers {
		size += len(name) + len(value)
	}
	return size
}

// CheckHeaderBytes returns an error if headers are too large for a message.
func CheckHeaderBytes(headers map[string]string) error {
	if size := HeaderBytes(headers); size > MessageHeaderBytes {
		return fmt.Errorf("%d bytes are over the limit of %d; put large data in the message value", size, MessageHeaderBytes)
	}
	return nil
}
