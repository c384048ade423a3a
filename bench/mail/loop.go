package main

import (
	"context"
	"fmt"
	"net/textproto"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

// connections is the default of both Heddle workers.
const connections = 32

type customer struct{ Email, Name, Token string }

// sendByLoop is the baseline. It sends the same emails as a campaign, with pipelining, and records nothing.
func sendByLoop(ctx context.Context, t *trial) error {
	group, ctx := errgroup.WithContext(ctx)
	type email struct {
		customer
		subject string
	}
	emails := make(chan email, connections)
	group.Go(func() error {
		defer close(emails)
		for _, subject := range subjects() {
			rows, _ := t.db.Query(ctx, "SELECT email, name, token FROM customers WHERE subscribed") // ForEachRow returns the error
			var c customer
			_, err := pgx.ForEachRow(rows, []any{&c.Email, &c.Name, &c.Token}, func() error {
				select {
				case emails <- email{c, subject}:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	text := emailText()
	for range connections {
		group.Go(func() error {
			conn, err := textproto.Dial("tcp", t.server.addr)
			if err != nil {
				return err
			}
			defer conn.Close()
			if err := exchange(conn, "", 220); err != nil {
				return err
			}
			if err := exchange(conn, "EHLO loop\r\n", 250); err != nil {
				return err
			}
			for e := range emails {
				if err := exchange(conn, "MAIL FROM:<news@example.com>\r\nRCPT TO:<"+e.Email+">\r\nDATA\r\n", 250, 250, 354); err != nil {
					return err
				}
				if err := exchange(conn, e.message(e.subject, text), 250); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// message returns an email as it is transmitted, with the final dot.
func (c customer) message(subject, text string) string {
	link := "https://shop.example.com/unsubscribe/" + c.Token
	return fmt.Sprintf("From: Tea Shop <news@example.com>\r\nTo: <%s>\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%s@example.com>\r\n"+
		"List-Unsubscribe: <%s>\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n\r\nDear %s,\r\n\r\n%s\r\n\r\nUnsubscribe: %[5]s\r\n.\r\n",
		c.Email, subject, time.Now().Format(time.RFC1123Z), c.Token, link, c.Name, text)
}

// exchange sends a text in one write, and expects replies with these codes.
func exchange(conn *textproto.Conn, text string, codes ...int) error {
	_, _ = conn.W.WriteString(text) // Flush returns the error
	if err := conn.W.Flush(); err != nil {
		return err
	}
	for _, code := range codes {
		if _, _, err := conn.ReadResponse(code); err != nil {
			return err
		}
	}
	return nil
}
