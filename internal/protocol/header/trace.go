package header

import (
	"strconv"
	"strings"
	"time"
)

// Trace, on work that sdkotel has seen, has the time of the first submission of its trace, in milliseconds since
// 1970, and the names of the headers that carry the trace, all separated by commas. Those headers are not part of the content
// of a workflow: whoever submits it again with its id does so from another span.
const Trace = "heddle-trace"

// PutTrace notes when a trace began, and which headers carry it.
func PutTrace(headers map[string]string, began time.Time, names []string) {
	headers[Trace] = strings.Join(append([]string{strconv.FormatInt(began.UnixMilli(), 10)}, names...), ",")
}

// TraceBegan returns when the trace began, and false if the headers do not say.
func TraceBegan(headers map[string]string) (time.Time, bool) {
	first, _, _ := strings.Cut(headers[Trace], ",")
	ms, err := strconv.ParseInt(first, 10, 64)
	return time.UnixMilli(ms), err == nil
}

// DropTrace removes the note, and the headers that it names.
func DropTrace(headers map[string]string) {
	_, names, _ := strings.Cut(headers[Trace], ",")
	for name := range strings.SplitSeq(names, ",") {
		delete(headers, name)
	}
	delete(headers, Trace)
}
