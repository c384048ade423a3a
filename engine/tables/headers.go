package tables

import "encoding/json"

// EncodeHeaders returns the column headers of a message. It is nil if there are none.
func EncodeHeaders(headers map[string]string) []byte {
	if len(headers) == 0 {
		return nil
	}
	encoded, _ := json.Marshal(headers) // a map of strings cannot fail
	return encoded
}

// DecodeHeaders reads that column.
func DecodeHeaders(encoded []byte) (headers map[string]string, err error) {
	if len(encoded) > 0 {
		err = json.Unmarshal(encoded, &headers)
	}
	return headers, err
}
