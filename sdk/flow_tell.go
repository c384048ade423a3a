package heddle

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/target"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// TellOptions are the settings of a Tell. If there are several, the last one counts.
type TellOptions struct {
	// Name is the name of the call, and may be used once. Default: "tell" and the name of the signal, numbered if it is repeated.
	Name string
}

// Address returns where other flows reach this one with [Signal.TellAt]. It is the id of the flow's job, so every
// flow has one, also without a key or a path. It keeps working after Again.
func (f *Flow) Address() string { return f.round.Address() }

// Address returns the address of a child, for [Signal.TellAt]. The child has a mailbox from then on, even if it has not begun.
// The address is empty for a Tell, and for a child that a cancel has kept from being started.
//
//go:noinline
func (x *Future[R]) Address() string { return x.future.call.NodeAddress() }

// Tell sends a message from a flow to the flow that holds a unique key, and does not wait. The message arrives once, and
// after the earlier ones of this signal that the flow has sent to that key. A full mailbox delays it.
// The flow ends only after its messages were delivered or refused.
//
// Get waits until the message is in the mailbox, and returns the address of the flow that has it. After an error, the
// message was not delivered. The error wraps [ErrNotFound] if there is no such flow, or if it has ended.
//
// If a numbered call names another recipient than in an earlier round, the flow is stuck. It is also stuck if its worker's token may not submit.
//
//go:noinline
func (s Signal[T]) Tell(f *Flow, key string, value T, opts ...TellOptions) *Future[string] {
	return untypedSignal(s).tell(f, &recipient{key: key}, value, opts)
}

// TellAt is [Signal.Tell] for the flow at an address: the id of its run, or what [Flow.Address] or [Future.Address] has returned.
// Within the flow's own run, the worker's token needs no right to submit.
//
//go:noinline
func (s Signal[T]) TellAt(f *Flow, address string, value T, opts ...TellOptions) *Future[string] {
	return untypedSignal(s).tell(f, &recipient{address: address}, value, opts)
}

// TellParent is [Signal.TellAt] for the flow that has started this one with Start, Run, Map or Batch. A detached child has no parent.
//
//go:noinline
func (s Signal[T]) TellParent(f *Flow, value T, opts ...TellOptions) *Future[string] {
	return untypedSignal(s).tell(f, &recipient{isParent: true}, value, opts)
}

// TellOrStart is [Signal.Tell] for the run that holds the unique key of a flow, and starts the flow if no run does. As with
// [Signal.PostOrStart], a message that the run leaves unread starts another run.
//
//go:noinline
func (s Signal[T]) TellOrStart(f *Flow, flow Job, value T, opts ...TellOptions) *Future[string] {
	return untypedSignal(s).tellOrStart(f, flow, value, opts)
}

func (s untypedSignal) tellOrStart(f *Flow, flow Job, value any, opts []TellOptions) *Future[string] {
	if err := flow.asReplayed().checkStartedByMessage(); err != nil {
		f.round.ExitStuck("tell %s: %v", s.name, err)
	}
	return s.tell(f, &recipient{start: &flow}, value, opts)
}

func (s untypedSignal) tell(f *Flow, to *recipient, value any, opts []TellOptions) *Future[string] {
	var o TellOptions
	if len(opts) > 0 {
		o = opts[len(opts)-1]
	}
	if err := checkRequiredText("the name of the signal", s.name); err != nil {
		f.round.ExitStuck("tell: %v", err)
	}
	spec := round.DeliverySpec{Recipient: to.describe(), Build: func() (*heddlev1.Delivery, error) { return s.buildDelivery(f, to, value) }}
	name := cmp.Or(o.Name, textcut.Prefix("tell "+s.name, bounds.Text))
	spec.CallKey = round.CallKey{Name: name, IsExact: o.Name != "", Type: heddlev1.CallType_CALL_TYPE_TELL, Kind: s.name}
	return &Future[string]{future: untypedFuture{call: f.round.Send(spec), readAnswer: readAnswerOfTell}}
}

// buildDelivery passes the message of a Tell through the middleware of the worker's client.
func (s untypedSignal) buildDelivery(f *Flow, to *recipient, value any) (*heddlev1.Delivery, error) {
	body, err := encode(value)
	if err != nil {
		f.round.ExitStuck("tell %s: the value cannot be encoded: %v", s.name, err)
	}
	seen := to.outgoing("Tell")
	if to.isParent {
		seen = OutgoingMessage{Method: "TellParent", RunID: f.ID()}
	}
	seen.Signal = s.name
	seen.Value = body
	message := &heddlev1.PostRequest{Signal: s.name, Value: body}
	c := clientOfHandler(f.round.Context())
	err = c.sendMessage(f.round.Context(), seen, func(ctx context.Context, headers messageHeaders) error {
		message.Headers = headers.all
		return to.addTo(ctx, c, message)
	})
	return &heddlev1.Delivery{ToParent: to.isParent, Content: &heddlev1.Delivery_Message{Message: message}}, err
}

// readAnswerOfTell stores the address of the recipient in the string that into points to.
func readAnswerOfTell(c *round.Call, into any) error {
	address, err := deliveredTo(c)
	*into.(*string) = address
	return err
}

// deliveredTo reads the answer of a Tell or a Detach.
func deliveredTo(c *round.Call) (string, error) {
	if c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED {
		return c.GetAddress(), nil
	}
	err := newCallError(c, c.GetName(), c.GetOutcome(), c.GetError())
	err.sentinel = c.RefusalError()
	return "", err
}

// recipient says whom a message in the outbox is for. One of the fields is set.
type recipient struct {
	key      string
	address  string
	isParent bool
	start    *Job
}

// outgoing returns what message middleware sees of the recipient.
func (to *recipient) outgoing(method string) OutgoingMessage {
	if to.start != nil {
		return OutgoingMessage{Method: method, Key: to.start.opts.Unique}
	}
	run, _, _ := strings.Cut(to.address, "/")
	return OutgoingMessage{Method: method, Key: to.key, RunID: run}
}

// describe returns the text that the call stores. It leaves out a key of UniqueByArgs, which would let anybody check a
// guess of the arguments, and which changes with their type.
func (to *recipient) describe() string {
	key := to.key
	if to.start != nil {
		key = to.start.UniqueKey()
	}
	text := to.address
	if to.isParent {
		text = "its parent"
	} else if key != "" {
		text = "key " + payload.WithoutHashOfArgs(key)
	}
	return textcut.Prefix(textcut.ForPostgres(text), flow.RecipientBytes)
}

// addTo checks the recipient, and puts it into a message. c may be nil.
func (to *recipient) addTo(ctx context.Context, c *Client, m *heddlev1.PostRequest) (err error) {
	switch {
	case to.isParent:
	case to.start != nil:
		m.Start, err = deferredSubmission(ctx, c, *to.start)
	case to.address != "":
		m.WorkflowId, m.Node, err = parseAddress(to.address)
	default:
		m.Unique = storedKeyOfFlow(to.key, codecsFor(ctx, c))
		err = checkRequiredText("the key or address of the flow", to.key)
	}
	return err
}

// storedKeyOfFlow returns the stored form of a flow's unique key. The outbox cannot try both forms, as tryUniqueKey does. But a
// key of UniqueByArgs begins with the kind, so one such as "order:" and an MD5 sum is the user's own.
func storedKeyOfFlow(key string, codecs payload.Chain) string {
	if !strings.HasPrefix(key, flow.Prefix) {
		return key
	}
	return codecs.UniqueKey(key)
}

// parseAddress reads the id of a run or of a job. For a run, node is 0.
func parseAddress(address string) (run string, node int32, err error) {
	job, ok := target.ParseID(address)
	id := uuid.UUID(job.Workflow)
	if !ok || id.Version() != 7 || id.Variant() != uuid.RFC4122 {
		return "", 0, invalid(fmt.Errorf("%.80q is not an address; pass the id of a run, or the Address of a flow", address))
	}
	return id.String(), job.Node, nil
}

// checkRequiredText returns an error unless the engine takes a text as a name or a key.
func checkRequiredText(what, text string) error {
	if text == "" || len(text) > bounds.Text || textcut.ForPostgres(text) != text {
		return invalid(fmt.Errorf("%s, %.220q, must have 1 to %d bytes of UTF-8 without zero bytes", what, text, bounds.Text))
	}
	return nil
}

// checkStartedByMessage returns an error unless a message can start the job.
func (j *Job) checkStartedByMessage() error {
	switch {
	case !j.isFlow:
		return fmt.Errorf("the job of kind %q is not a flow, so it has no mailbox; create it with FlowKind.Job", j.kind)
	case j.opts.Unique == "" && j.opts.keyFromArgsOption() == "":
		return fmt.Errorf("the flow %q has no unique key, by which the message finds its run; set JobOptions.Unique or UniqueByArgs", j.kind)
	case j.opts.OnConflict != ConflictJoin:
		return fmt.Errorf("the flow %q sets OnConflict, but the message goes to the run that holds the key; leave it out", j.kind)
	}
	return cmp.Or(j.check(), j.opts.check(), j.checkLone())
}
