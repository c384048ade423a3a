package sdkmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/heddle-io/heddle/internal/program/workerhook"
)

// Summary is for workerhook.Summary.
func (s *setback) Summary() string {
	return cmp.Or(workerhook.Summary(s.err), summaryOfReply(s.Error()))
}

var replyCodes = regexp.MustCompile(`^\d{3}( [45]\.\d{1,3}\.\d{1,3})?\b`)

// summaryOfReply keeps only the codes of a mail server's reply.
func summaryOfReply(reply string) string {
	if codes := replyCodes.FindString(reply); codes != "" {
		return "the mail server answered " + codes
	}
	return "the exchange with the mail server has failed"
}

// loggable returns what the worker's own output may say of a setback: text or, if payloads are hidden, its summary.
func loggable(ctx context.Context, text string, back *setback) string {
	if workerhook.HidesPayloads(ctx) {
		return back.Summary()
	}
	return text
}

// because adds to an error why the context has ended, if it has.
func because(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}
