package payload

import (
	"strconv"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// OutlineHeader holds the outline of the workflow file that has made a run.
const OutlineHeader = "heddle-file"

// payloadHeaders are the headers in which Heddle itself keeps data of the user.
var payloadHeaders = []string{leftout.RowHeader, OutlineHeader}

// partName returns the name of a part of a long header. Parts count from 0.
func partName(name string, part int) string {
	if part == 0 {
		return name
	}
	return name + "-" + strconv.Itoa(part+1)
}

// SplitHeader returns a text as the header of this name, and as many more as it needs.
func SplitHeader(name, text string) map[string]string {
	headers := map[string]string{}
	for text != "" {
		part := textcut.ExactPrefix(text, bounds.HeaderValue)
		headers[partName(name, len(headers))] = part
		text = text[len(part):]
	}
	return headers
}

// JoinHeader returns the text that SplitHeader has put into headers, or nil.
func JoinHeader(name string, headers map[string]string) (text []byte) {
	for i := 0; headers[partName(name, i)] != ""; i++ {
		text = append(text, headers[partName(name, i)]...)
	}
	return text
}

func deleteHeader(name string, headers map[string]string) {
	for i := 0; headers[partName(name, i)] != ""; i++ {
		delete(headers, partName(name, i))
	}
}
