package readyworker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/campaign/email"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

// mailFlags adds the flags of the mail server.
func mailFlags(fs *flag.FlagSet, c *sdkmail.Config) {
	fs.StringVar(&c.Addr, "smtp-addr", "", "mail server as `host:port`; needed to run jobs of kind smtp")
	fs.StringVar(&c.User, "smtp-user", "", "user name for the mail server")
	fs.StringVar(&c.Password, "smtp-password", "", "password for the mail server; preferably set with HEDDLE_SMTP_PASSWORD")
	fs.StringVar(&c.TokenFile, "smtp-token-file", "", "`file` with an OAuth 2.0 access token to use in place of a password (XOAUTH2); read again for each login")
	fs.StringVar((*string)(&c.Security), "smtp-security", "starttls", "how to secure the connection to the mail server: starttls, tls or none")
	fs.BoolVar(&c.AllowPlaintext, "smtp-allow-plaintext", false, "allow --smtp-security=none to send the password unencrypted to another machine")
	fs.StringVar(&c.Helo, "smtp-helo", "", "`name` that the worker sends to the mail server in EHLO (default: the machine's fully qualified host name, or else its address)")
	fs.StringVar(&c.From, "smtp-from", "", "sender `address` for emails that do not set one")
	fs.StringVar(&c.BounceTo, "smtp-bounce-to", "", "bounce `address` for emails that do not set one (default: the sender)")
	fs.StringVar(&c.CAFile, "smtp-ca", "", "`file` with the CA certificate that signed the mail server's certificate; default: the system's CAs")
	fs.IntVar(&c.Connections, "smtp-connections", 0, "maximum number of concurrent connections to the mail server (default: the value of --slots if that is set, or else 32)")
	fs.IntVar(&c.MailsPerConnection, "smtp-mails-per-connection", 100, "maximum number of emails to send over one connection")
	fs.DurationVar(&c.StopWait, "smtp-stop-wait", 10*time.Second, "extra time after --stop-wait to wait for the mail server's response to a fully transmitted email")
}

// flagNames puts the flags in the place of the mailer's settings in its errors.
var flagNames = strings.NewReplacer(
	"with Config.User and Config.Password", "with --smtp-user and HEDDLE_SMTP_PASSWORD",
	"Config.Addr", "--smtp-addr",
	"Config.Security", "--smtp-security",
	"Config.CAFile", "--smtp-ca",
	"Config.Helo", "--smtp-helo",
	"Config.User", "--smtp-user",
	"Config.Password", "--smtp-password",
	"Config.TokenFile", "--smtp-token-file",
	"Config.AllowPlaintext", "--smtp-allow-plaintext",
	"Config.From", "--smtp-from",
	"Config.BounceTo", "--smtp-bounce-to",
	"Config.Connections", "--smtp-connections",
	"Config.MailsPerConnection", "--smtp-mails-per-connection",
	"Config.StopWait", "--smtp-stop-wait",
)

// newMailer returns the mailer for the flags, or nil if they name no mail server.
func newMailer(c sdkmail.Config) (*sdkmail.Mailer, error) {
	if c.Addr == "" {
		return nil, nil
	}
	var errs []error
	if c.MailsPerConnection == 0 { // the mailer would take its default
		errs = append(errs, errors.New("--smtp-mails-per-connection: 0 is less than 1"))
	}
	if c.StopWait < 0 {
		errs = append(errs, fmt.Errorf("--smtp-stop-wait: %v is negative", c.StopWait))
	}
	c.StopWait = cmp.Or(c.StopWait, -1) // no time at all
	email.RenameSettings(&c, flagNames)
	email.KeepAddresses(&c)
	mailer, err := sdkmail.New(c)
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	return mailer, nil
}

// sent is the result of a job of kind smtp. Another job sends the mail to those in Later.
type sent struct {
	sdkmail.Receipt
	Truncated bool `json:"truncated,omitempty"` // there are more addresses
}

func (s sent) fit(limit int) sent {
	var accepted, refused, later bool
	s.Accepted, accepted = beginOfList(s.Accepted, partLimit(limit))
	s.Refused, refused = beginOfMap(s.Refused, partLimit(limit)/2)
	s.Later, later = beginOfMap(s.Later, partLimit(limit)/2)
	s.Truncated = accepted || refused || later
	return s
}

var smtpKind = heddle.NewKind[json.RawMessage, sent]("smtp")

func (c config) smtpHandler(f *filler) func(context.Context, json.RawMessage) (sent, error) {
	return func(ctx context.Context, raw json.RawMessage) (sent, error) {
		ofJob := c
		ofJob.jobArgs = raw
		return filled(f, strictly(c.maxBody, ofJob.send))(ctx, raw)
	}
}

// send runs a job of kind smtp.
func (c config) send(ctx context.Context, args email.Message) (sent, error) {
	args.Headers = c.withMessageID(ctx, args)
	msg := sdkmail.Message{
		From: args.From, To: args.To, Cc: args.Cc, Bcc: args.Bcc, Subject: args.Subject, Text: args.Text, HTML: args.HTML,
		Headers: args.Headers, BounceTo: args.BounceTo, RepeatIfUnknown: args.RepeatIfUnknown, Only: args.Only,
	}
	for i, a := range args.Attachments {
		content, err := a.Content()
		if err != nil {
			return sent{}, heddle.NoRetry(fmt.Errorf("attachments[%d]: %w", i, err))
		}
		msg.Attachments = append(msg.Attachments, sdkmail.Attachment{Name: a.Name, Content: content, Type: a.Type, CID: a.CID})
	}
	receipt, err := c.mailer.Send(ctx, msg)
	if len(receipt.Later) > 0 && !c.sendLater(ctx, args, receipt) {
		maps.Copy(receipt.Refused, receipt.Later)
		receipt.Later = nil
	}
	return sent{Receipt: receipt}, err
}

// withMessageID returns the headers of a job's mail with a Message-ID, unless they have one.
func (c config) withMessageID(ctx context.Context, args email.Message) map[string]string {
	for name := range args.Headers {
		if strings.EqualFold(name, "Message-ID") {
			return args.Headers
		}
	}
	from, err := email.ParseAddress("from", cmp.Or(args.From, c.mail.From))
	if err != nil { // The mailer reports it.
		return args.Headers
	}
	headers := map[string]string{"Message-ID": email.MessageID(uniquePartOfMessageID(ctx), from)}
	maps.Copy(headers, args.Headers)
	return headers
}

// uniquePartOfMessageID returns the job's ID, as in earlier releases. If the idempotency key does not follow from that ID,
// as after a rerun, a part of the key is added. Otherwise, a mailbox would hide the new email as a duplicate.
func uniquePartOfMessageID(ctx context.Context) string {
	job := heddle.JobInfo(ctx)
	id := fmt.Sprintf("%s.%d", job.WorkflowID, job.Node)
	run, err := uuid.Parse(job.WorkflowID)
	if err != nil { // outside a job
		return id
	}
	if key := heddle.IdempotencyKey(ctx); key != idempotency.OfJob(run, int32(job.Node), nil).String() {
		return id + "." + key[:8]
	}
	return id
}

// sendLater adds a job that sends the mail to those whom the server has deferred. It is stored together with the success
// of this one. It reports false if the engine would refuse that job, and with it the success of this one.
func (c config) sendLater(ctx context.Context, args email.Message, receipt sdkmail.Receipt) bool {
	args.Only = slices.Sorted(maps.Keys(receipt.Later))
	raw, err := json.Marshal(args)
	job := heddle.JobInfo(ctx)
	if call, isCall := callOf(c.jobArgs); isCall && (call.Recheck || job.Headers[series.Header] != "") {
		call.Deferred, call.Files = raw, nil
		raw = placeholder.JSON(call)
	}
	if err != nil || len(raw) > c.maxBody {
		return false
	}
	heddle.Then(ctx).Add(smtpKind.Job(raw, heddle.JobOptions{
		Queue: job.Queue, Priority: job.Priority, Tags: job.Tags, Uses: job.Uses, Headers: job.Headers, Retry: &job.Retry, Delay: time.Minute,
	}))
	return true
}
