package sdkmail

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/mail"

	"github.com/heddle-io/heddle/internal/campaign/email"
	heddle "github.com/heddle-io/heddle/sdk"
)

// messageID returns the Message-ID of an email. It is the same in every attempt. The recipients and the subject are part
// of it, so that the emails of a handler that sends several do not pass for copies of each other.
func messageID(ctx context.Context, msg email.Message, from *mail.Address) string {
	key := rand.Text()
	if heddle.JobInfo(ctx).WorkflowID != "" {
		key = heddle.IdempotencyKey(ctx)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q", key, msg.To, msg.Cc, msg.Bcc, msg.Subject))
	return email.MessageID(hex.EncodeToString(sum[:16]), from)
}
