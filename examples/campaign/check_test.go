package main

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/examples/internal/mail"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCheckNoticesDisagreements(t *testing.T) {
	for want, spoil := range map[string]func(*figures){
		"":                  func(*figures) {},
		"accepted 8 offers": func(f *figures) { f.inbox.Recipients[offerSubject]-- },
		"and 7 reminders":   func(f *figures) { f.inbox.Recipients[reminderSubject]++ },
		"refused 2":         func(f *figures) { f.inbox.Refused++ },
		"6 got a reminder":  func(f *figures) { f.bought-- },
		"delivered twice":   func(f *figures) { f.inbox.Duplicates[reminderSubject]++ },
		"0 alerts":          func(f *figures) { f.outcome = heddle.Failed },
		"0 reports":         func(f *figures) { f.inbox.Recipients[reportSubject]-- },
	} {
		f := figures{
			outcome: heddle.Succeeded,
			report:  map[string]int{"offers succeeded": 9, "offers failed": 1, "reminders succeeded": 6, "reminders skipped": 3},
			inbox: mail.Tally{
				Recipients: map[string]int{offerSubject: 9, reminderSubject: 6, reportSubject: 1},
				Duplicates: map[string]int{},
				Refused:    1,
			},
			bought: 2, unsubscribed: 1,
		}
		spoil(&f)
		if err := f.check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestAudienceNoticesUnwantedEmails(t *testing.T) {
	for address, want := range map[string]string{
		"left@example.org":   "after unsubscribing",
		"bought@example.org": "after buying",
		"new@example.org":    "without the offer",
	} {
		a := &audience{
			ids:          map[string]int{"left@example.org": 1, "new@example.org": 2, "bought@example.org": buyersOneIn},
			offered:      map[int]bool{1: true, buyersOneIn: true},
			unsubscribed: []int{1},
		}
		a.read(t.Context(), address, reminderSubject)
		if _, _, err := a.reactions(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
}
