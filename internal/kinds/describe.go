package kinds

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Describe says for people what the defaults are, such as "queue payments, attempts 1". It leaves out the values of
// headers, which may be hidden from viewers.
func Describe(d *heddlev1.KindDefaults) string {
	var parts []string
	add := func(isSet bool, format string, args ...any) {
		if isSet {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	addTexts := func(name string, texts ...string) {
		joined := strings.Join(texts, " ")
		add(joined != "", "%s %s", name, joined)
	}
	addDurations := func(name string, durations ...*durationpb.Duration) {
		var texts []string
		for _, duration := range durations {
			if duration != nil {
				texts = append(texts, duration.AsDuration().String())
			}
		}
		addTexts(name, texts...)
	}
	options := d.GetOptions()
	retry := options.GetRetry()
	addTexts("queue", d.GetQueue())
	add(d.GetPriority() != 0, "priority %d", d.GetPriority())
	addTexts("key", d.GetKey())
	addTexts("tenant", d.GetTenant())
	addTexts("uses", d.GetUses()...)
	add(retry.GetAttempts() != 0, "attempts %d", retry.GetAttempts())
	add(retry.GetBackoff() != 0, "%s", enumWords(retry.GetBackoff()))
	addDurations("first retry after", retry.GetInitial())
	add(retry.GetFactor() != 0, "factor %v", retry.GetFactor())
	addDurations("retries after", retry.GetDelays()...)
	addDurations("retries after at most", retry.GetMax())
	add(retry != nil && retry.Jitter != nil, "jitter %v", retry.GetJitter())
	addDurations("delay", options.GetDelay())
	addDurations("timeout", options.GetTimeout())
	addDurations("heartbeat timeout", options.GetHeartbeatTimeout())
	addDurations("wait timeout", options.GetWaitTimeout())
	addDurations("deadline", options.GetDeadline())
	addTexts("tags", options.GetTags()...)
	addTexts("headers", slices.Sorted(maps.Keys(options.GetHeaders()))...)
	add(d.GetUniqueByArgs(), "unique by arguments")
	addDurations("unique for", d.GetUniqueFor())
	add(d.GetOnConflict() != 0, "%s", enumWords(d.GetOnConflict()))
	add(d.GetFreeOnFailure(), "free on failure")
	add(len(parts) == 0, "none")
	return strings.Join(parts, ", ")
}

// enumWords turns BACKOFF_FIXED into "backoff fixed".
func enumWords(value fmt.Stringer) string {
	return strings.ToLower(strings.ReplaceAll(value.String(), "_", " "))
}
