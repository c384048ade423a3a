package store

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// InboxChannel is notified when rows are committed to the table submissions. Of transactions
// that commit at the same time, only the first notifies: see heddle_wake_leader in the schema.
const InboxChannel = "heddle_submissions"

// listenRetryDelay is how long Listen waits before it connects again.
const listenRetryDelay = time.Second

// Listen calls wake whenever submissions have been committed to the inbox, until ctx ends. It uses a connection of its
// own, and connects again if that is lost. It also calls wake after each connect, since it may have missed a notification.
func (s *Store) Listen(ctx context.Context, wake func()) error {
	warned := false
	for {
		err := s.listen(ctx, wake)
		if ctx.Err() != nil {
			return nil
		}
		if !warned {
			s.log.WarnContext(ctx, "lost the connection that listens for submissions", "error", err)
			warned = true
		}
		timer := time.NewTimer(listenRetryDelay)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
	}
}

// listen calls wake for the notifications of one connection, until that fails.
func (s *Store) listen(ctx context.Context, wake func()) error {
	conn, err := s.server.ConnectToListen(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{InboxChannel}.Sanitize()); err != nil {
		return err
	}
	for {
		wake()
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return err
		}
	}
}
