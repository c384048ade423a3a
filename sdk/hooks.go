package heddle

import (
	"context"

	"github.com/heddle-io/heddle/sdk/internal/hooks"
)

func init() {
	hooks.WrapHandler = func(worker any, kind string, h hooks.Handler) (hooks.Handler, error) {
		return worker.(*Worker).wrapHandler(kind, h)
	}
	hooks.MessageHeaders = func(ctx context.Context, client, message any) (headers map[string]string, err error) {
		err = client.(*Client).sendMessage(ctx, message.(OutgoingMessage), func(_ context.Context, h messageHeaders) error {
			headers = h.all
			return nil
		})
		return headers, err
	}
}
