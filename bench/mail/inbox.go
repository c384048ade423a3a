package main

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
)

// inbox records which emails of a campaign have reached the mail server.
type inbox struct {
	mu sync.Mutex
	// copies counts the offers and the reminders of each recipient.
	copies [][2]uint8
	strays int
	lastAt time.Time

	first  chan time.Time // receives the arrival time of the first email to a customer
	report chan string    // receives the email to the team
}

func newInbox(recipients int) *inbox {
	return &inbox{copies: make([][2]uint8, recipients), first: make(chan time.Time, 1), report: make(chan string, 1)}
}

// receive takes the RCPT command and the text of an email.
func (in *inbox) receive(command string, message []byte) {
	if strings.Contains(command, "<team@") {
		select {
		case in.report <- string(message):
		default: // an alert has come first, and fails the check
		}
		return
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(command, "RCPT TO:<reader"), "@")
	reader, err := strconv.Atoi(number)
	isPersonal := bytes.Contains(message, []byte("Dear Reader "+number+","))
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lastAt.IsZero() {
		in.first <- time.Now()
	}
	in.lastAt = time.Now()
	switch {
	case err != nil || reader < 0 || reader >= len(in.copies) || !isPersonal:
		in.strays++
	case bytes.Contains(message, []byte("Subject: "+reminderSubject)):
		in.copies[reader][1]++
	default:
		in.copies[reader][0]++
	}
}

// check returns when the last email arrived, or an error unless each recipient has got exactly the expected emails.
func (in *inbox) check(want [2]uint8) (lastAt time.Time, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.strays > 0 {
		return lastAt, fmt.Errorf("%d emails had a wrong recipient or greeting", in.strays)
	}
	for reader, got := range in.copies {
		if got != want {
			return lastAt, fmt.Errorf("reader %d has got %d offers and %d reminders", reader, got[0], got[1])
		}
	}
	return in.lastAt, nil
}
