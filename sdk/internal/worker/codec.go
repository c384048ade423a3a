package worker

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// jobCodec passes the payloads of one attempt through the worker's codecs. Handlers and rounds see only plain values.
type jobCodec struct {
	job *job

	mu sync.Mutex
	// storedBytes has the stored sizes of the values that have passed, by their hash. Measuring them again could write to a store.
	storedBytes map[uint64]int
	// results has the answers of a flow's calls by their places. The engine refuses a call that is written again with other
	// bytes, as it would be after a rotation. messages has its mail by number, which becomes the answer of a Receive.
	results  map[int32]storedValue
	messages map[int64]storedValue
	// publishedSum is the SHA-256 of the stored form of the flow's state.
	publishedSum []byte
}

// storedValue is a payload in both of its forms.
type storedValue struct{ plain, stored []byte }

var valueHashSeed = maphash.MakeSeed()

// useCodecs gives a new job the codecs of its worker, which has some.
func (j *job) useCodecs(codecs payload.Chain) {
	j.codec = &jobCodec{job: j, storedBytes: map[uint64]int{}, results: map[int32]storedValue{}, messages: map[int64]storedValue{}}
	j.Codecs = codecs
	j.MeasureStored = j.codec.measure
}

// decodeLease decodes the job's arguments. If it returns an error, the handler must not run.
func (j *job) decodeLease(ctx context.Context) error {
	if j.codec == nil && !payload.IsEncoded(j.Lease.GetArgs()) {
		return nil
	}
	return payload.TransformInPlace(ctx, j.Lease, j.decode)
}

// spareAttempt keeps an error of a codec from using up an attempt. A flow is left to fail its round: that has
// no limit, and shows the flow as stuck. cause is why the handler's context has ended, or nil.
func (j *job) spareAttempt(err, cause error) error {
	if j.Lease.GetFlow() || errors.Is(cause, attempt.ErrShutdown) || !attempt.Is(err, payload.ErrCodec) {
		return err
	}
	j.logCodecFailure("job cannot read or write a payload", err)
	return j.SnoozeIfCodecFailed(err)
}

func (j *job) logCodecFailure(message string, err error) {
	if w := j.session.w; w.warningThrottle.News(message + j.Lease.GetKind()) {
		w.log.Error(message, "kind", j.Lease.GetKind(), "job", fmt.Sprintf("%s/%d", j.WorkflowID(), j.Lease.GetNode()), "error", err)
	}
}

// decode returns the value of a stored payload. On a worker without codecs, it fails unless that is plain.
func (j *job) decode(ctx context.Context, stored []byte) ([]byte, error) {
	value, err := j.Codecs.Decode(ctx, stored)
	if err == nil && j.codec != nil {
		j.codec.noteSize(value, stored)
	}
	return value, err
}

// encode returns the stored form of a value. It keeps trying until ctx ends, because the work that has made the value would otherwise be repeated.
// The flows of locks store their values as they are, because the worker of any service may get their next round.
func (j *job) encode(ctx context.Context, value []byte) ([]byte, error) {
	if j.codec == nil || builtin.IsLockKind(j.Lease.GetKind()) {
		return value, nil
	}
	for backoff := rpc.NewBackoff(); ; {
		stored, err := j.Codecs.Encode(ctx, value)
		if err == nil {
			j.codec.noteSize(value, stored)
			return stored, nil
		}
		j.logCodecFailure("job is waiting, because a payload cannot be encoded", err)
		if pace.Sleep(ctx, backoff.Next()) != nil {
			return nil, err
		}
	}
}

func (c *jobCodec) noteSize(value, stored []byte) {
	hash := maphash.Bytes(valueHashSeed, value)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.storedBytes[hash] = len(stored)
}

// measure returns the stored size of a value. If the attempt ends before that is known, it returns 0, and leaves the error to the write.
func (c *jobCodec) measure(value []byte) int {
	hash := maphash.Bytes(valueHashSeed, value)
	c.mu.Lock()
	size, known := c.storedBytes[hash]
	c.mu.Unlock()
	if known {
		return size
	}
	stored, _ := c.job.encode(c.job, value)
	return len(stored)
}

// decodeState returns a plain copy of a flow's state, and remembers the stored forms for encodeRound.
func (c *jobCodec) decodeState(ctx context.Context, stored *heddlev1.FlowState) (*heddlev1.FlowState, error) {
	plain, err := payload.TransformCopy(ctx, stored, c.job.decoderOfState(stored))
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, call := range stored.GetCalls() {
		c.results[call.GetPlace()] = storedValue{plain: plain.GetCalls()[i].GetResult(), stored: call.GetResult()}
	}
	for i, mail := range stored.GetMail() {
		c.messages[mail.GetNumber()] = storedValue{plain: plain.GetMail()[i].GetValue(), stored: mail.GetValue()}
	}
	c.publishedSum = stored.GetPublishedSum()
	return plain, nil
}

// decoderOfState returns the function that decodes the payloads of a flow's state. The keeper of a lock awaits flows of any
// service, and does not read their results. So those that this worker cannot decode stay as they are.
func (j *job) decoderOfState(state *heddlev1.FlowState) func(context.Context, []byte) ([]byte, error) {
	if j.Lease.GetKind() != builtin.KeeperKind {
		return j.decode
	}
	return func(ctx context.Context, stored []byte) ([]byte, error) {
		isAwaitedResult := func(call *heddlev1.Call) bool {
			return call.GetType() == heddlev1.CallType_CALL_TYPE_AWAIT && bytes.Equal(call.GetResult(), stored)
		}
		value, err := j.decode(ctx, stored)
		if err != nil && slices.ContainsFunc(state.GetCalls(), isAwaitedResult) {
			return stored, nil
		}
		return value, err
	}
}

// encodeRound returns an encoded copy of what a round stores.
func (c *jobCodec) encodeRound(ctx context.Context, plain *heddlev1.Round) (*heddlev1.Round, error) {
	round := proto.CloneOf(plain)
	calls := round.Calls
	round.Calls = nil
	restore := takeValuesOfLocks(round)
	err := payload.TransformInPlace(ctx, round, c.job.encode)
	if err != nil {
		return nil, err
	}
	restore()
	for _, call := range calls {
		if err := c.encodeCall(ctx, call); err != nil {
			return nil, err
		}
	}
	round.Calls = calls
	c.dropUnchangedState(round)
	return round, nil
}

// takeValuesOfLocks takes out of a round what it sends to locks, so that the codecs do not see it. restore puts that back.
func takeValuesOfLocks(round *heddlev1.Round) (restore func()) {
	taken := map[*[]byte][]byte{}
	for _, added := range round.GetNodes() {
		for _, node := range added.GetGraph().GetNodes() {
			if child := node.GetFlow(); child != nil && flow.Prefix+child.GetKind() == builtin.ClaimKind {
				taken[&child.Args] = child.Args
			}
		}
	}
	for _, delivery := range round.GetDeliveries() {
		if m := delivery.GetMessage(); builtin.IsRelease(m.GetUnique(), m.GetSignal(), m.GetValue()) {
			taken[&m.Value] = m.Value
		}
	}
	for field := range taken {
		*field = nil
	}
	return func() {
		for field, value := range taken {
			*field = value
		}
	}
}

// encodeCall encodes a call in place. An answer that is stored already keeps its bytes.
func (c *jobCodec) encodeCall(ctx context.Context, call *heddlev1.Call) error {
	plain := call.GetResult()
	stored := c.storedAnswer(call)
	if stored != nil {
		call.Result = nil
	}
	if err := payload.TransformInPlace(ctx, call, c.job.encode); err != nil {
		return err
	}
	if stored != nil {
		call.Result = stored
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[call.GetPlace()] = storedValue{plain: plain, stored: call.GetResult()}
	return nil
}

// storedAnswer returns the bytes that the engine has for the result of a call, or nil if that result is new.
func (c *jobCodec) storedAnswer(call *heddlev1.Call) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range []storedValue{c.results[call.GetPlace()], c.messages[call.GetMessage()]} {
		if bytes.Equal(known.plain, call.GetResult()) {
			return known.stored
		}
	}
	return nil
}

// dropUnchangedState takes the published state out of an encoded round if the engine has it. The round
// cannot tell, because the engine's sum is that of the stored form.
func (c *jobCodec) dropUnchangedState(round *heddlev1.Round) {
	if round.Published == nil {
		return
	}
	sum := sha256.Sum256(round.Published)
	c.mu.Lock()
	defer c.mu.Unlock()
	if bytes.Equal(sum[:], c.publishedSum) {
		round.Published = nil
	}
	c.publishedSum = sum[:]
}

// encodeReport returns an encoded copy of a report. If the job is cancelled or the worker stops before the codecs
// succeed, it returns a report that gives the attempt up, or nil if the lease is lost.
func (c *jobCodec) encodeReport(plain *heddlev1.AttemptReport) *heddlev1.AttemptReport {
	j := c.job
	ctx, cancel := j.lingeringContext(j)
	defer cancel()
	round := plain.Round
	plain.Round = nil
	report, err := payload.TransformCopy(ctx, plain, j.encode)
	if err == nil && round != nil {
		report.Round, err = c.encodeRound(ctx, round)
	}
	if err == nil {
		return report
	}
	end := attempt.Classify(err, j.Cause())
	if end.LeaseLost {
		return nil
	}
	report = j.buildReport(&attempt.Output{}, end.FailIfOnlyAttempt(j.Lease), nil)
	report.CutOff = report.CutOff || !j.Lease.GetFlow() // the handler has done its work
	return report
}
