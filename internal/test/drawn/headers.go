package drawn

import (
	"context"
	"encoding/json"

	heddle "github.com/heddle-io/heddle/sdk"
)

// SenderConfig has the middleware through which a stage must post. It copies the value of each message into a header.
func SenderConfig() heddle.ClientConfig {
	copyValue := func(next heddle.MessageFunc) heddle.MessageFunc {
		return func(ctx context.Context, m heddle.OutgoingMessage) error {
			m.Headers["value"] = string(m.Value)
			return next(ctx, m)
		}
	}
	return heddle.ClientConfig{MessageMiddleware: []func(heddle.MessageFunc) heddle.MessageFunc{copyValue}}
}

// checkHeaders checks that a message has its own headers, in every round and in previews. One that a preview has guessed has no number.
func (r *round) checkHeaders(number int, headers map[string]string) {
	var sent withCents
	_ = json.Unmarshal([]byte(headers["value"]), &sent) // a missing header leaves the number at 0
	if sent.Number != number {
		defer r.c.lock()()
		r.c.fault("message %d has the headers %v", number, headers)
	}
}
