// Package email checks messages and encodes them in MIME. It has no I/O.
//
// The mailer in sdkmail and the check of workflow files both use it, so they refuse the same messages.
package email

// Message is the arguments of a job of kind smtp.
type Message struct {
	From        string            `json:"from,omitempty"` // default: Defaults.From
	To          Addresses         `json:"to"`
	Cc          Addresses         `json:"cc,omitempty"`
	Bcc         Addresses         `json:"bcc,omitempty"`
	Subject     string            `json:"subject"`
	Text        string            `json:"text,omitempty"`
	HTML        string            `json:"html,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	Attachments []Attachment      `json:"attachments,omitempty"`
	// BounceTo is the sender of the envelope. The default is Defaults.BounceTo, or From.
	BounceTo string `json:"bounce_to,omitempty"`
	// RepeatIfUnknown allows another attempt after one that may have been delivered.
	RepeatIfUnknown bool `json:"repeat_if_unknown,omitempty"`
	// Only lists those of the recipients to whom the mail still has to go; empty:
	// all. The headers name all the same.
	Only Addresses `json:"only,omitempty"`
}

// Check builds all parts of the mail that can be wrong, and returns the error with which every worker would refuse it. The sender may be missing,
// because a worker can have a default.
func (l Message) Check() error {
	if _, _, err := l.files(); err != nil {
		return err
	}
	if _, err := (Defaults{From: "worker@localhost"}).Envelope(l); err != nil {
		return err
	}
	return l.addOwnHeaders(map[string]string{})
}
