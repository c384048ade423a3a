package wire

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/rules/retry"
)

// optionsEncoding always gives the same bytes for the same options. Otherwise a repeated submission
// could have another digest than the first, and would count as different work.
var optionsEncoding = proto.MarshalOptions{Deterministic: true}

// jobDefaults are the settings of a submission that apply to all of its jobs.
type jobDefaults struct {
	headers map[string]string
	// encodedOptions are JobOptions with only those headers, or nil if there are none. All jobs
	// without options of their own share them.
	encodedOptions []byte
	// runAt is the time before which no job starts.
	runAt time.Time
	// tenant is that of the jobs that have none, not even from the stored defaults of their kind.
	tenant string
}

// newJobDefaults checks and encodes the headers of a submission.
func newJobDefaults(headers map[string]string) (jobDefaults, error) {
	if len(headers) == 0 {
		return jobDefaults{}, nil
	}
	if err := checkHeaders(headers); err != nil {
		return jobDefaults{}, err
	}
	encoded, err := optionsEncoding.Marshal(&heddlev1.JobOptions{Headers: headers})
	if err != nil {
		return jobDefaults{}, wrapAsFieldError("headers", err)
	}
	return jobDefaults{headers: headers, encodedOptions: encoded}, nil
}

// convertJobAsSent is like convertJob, but ignores the stored defaults of the kind.
func (l Limits) convertJobAsSent(spec *heddlev1.JobSpec, defaults *jobDefaults, out *model.Job) error {
	if err := CheckKnownFields(spec); err != nil {
		return err
	}
	if err := checkRequiredText("kind", spec.GetKind(), maxTextBytes); err != nil {
		return err
	}
	if err := checkText("queue", spec.GetQueue(), maxTextBytes); err != nil {
		return err
	}
	if spec.GetQueue() == model.WaitQueue {
		return Invalid("queue", "%q is reserved for the engine and has no workers; to wait for a signal or a time, set wait instead of job", spec.GetQueue())
	}
	if err := Between("priority", spec.GetPriority(), 0, 4); err != nil {
		return err
	}
	key, err := packKey(spec, defaults.tenant)
	if err != nil {
		return err
	}
	runAt, err := Timestamp("run_at", spec.GetRunAt())
	if err != nil {
		return err
	}
	if runAt.Before(defaults.runAt) {
		runAt = defaults.runAt
	}
	args, err := l.Args(spec.GetArgs(), spec.GetArgsJson())
	if err != nil {
		return err
	}
	*out = model.Job{
		Kind: spec.GetKind(), Queue: cmp.Or(spec.GetQueue(), DefaultQueue), Key: key,
		Priority: int16(spec.GetPriority()), RunAt: runAt, Args: args,
		MaxAttempts: retry.DefaultAttempts, Opts: defaults.encodedOptions,
	}
	if spec.Options == nil {
		return nil
	}
	return Within("options", convertOptions(spec.Options, defaults, out))
}

// convertFlowAsSent is like convertJobAsSent for a flow. A flow is stored as a job whose kind has flow.Prefix.
func (l Limits) convertFlowAsSent(spec *heddlev1.JobSpec, defaults *jobDefaults, out *model.Job) error {
	if err := checkRequiredText("kind", spec.GetKind(), maxTextBytes-len(flow.Prefix)); err != nil {
		return err
	}
	if strings.HasPrefix(spec.GetKind(), flow.Prefix) {
		return Invalid("kind", "%q begins with %q, which the engine adds; omit that prefix", spec.GetKind(), flow.Prefix)
	}
	if len(spec.GetUses()) > 0 {
		return Invalid("uses", "%q is set, but a flow holds no resources while it waits; set this option on the jobs that the flow starts", spec.GetUses())
	}
	if err := l.convertJobAsSent(spec, defaults, out); err != nil {
		return err
	}
	out.Kind = flow.Prefix + out.Kind
	out.Flow = true
	return nil
}

// packKey checks the key, the tenant and the resources of a job, and packs them into the one string
// that its row has for them.
func packKey(spec *heddlev1.JobSpec, defaultTenant string) (string, error) {
	if err := checkText("key", spec.GetKey(), maxTextBytes); err != nil {
		return "", err
	}
	lane := resource.Lane{Key: spec.GetKey(), Tenant: cmp.Or(spec.GetTenant(), defaultTenant), Uses: spec.GetUses()}
	var fault *resource.Fault
	if errors.As(lane.Check(), &fault) {
		return "", Invalid(fault.Field, "%s", fault.Problem)
	}
	return lane.Pack(), nil
}

// convertOptions checks the options of a job, and stores them in out in encoded form. Those by which
// the engine decides also go into fields of their own.
func convertOptions(options *heddlev1.JobOptions, defaults *jobDefaults, out *model.Job) error {
	if err := CheckKnownFields(options); err != nil {
		return err
	}
	// A client may have copied these options from a lease. The new job must not get that job's idempotency key or its starter.
	options.KeyStamp = nil
	options.StartedBy = nil
	if policy := options.GetRetry(); policy != nil {
		if err := checkRetry(policy); err != nil {
			return Within("retry", err)
		}
		if n := policy.GetAttempts(); n > 0 {
			out.MaxAttempts = int16(n)
		}
	}
	if _, err := Duration("timeout", options.GetTimeout(), maxDuration); err != nil {
		return err
	}
	if _, err := Duration("heartbeat_timeout", options.GetHeartbeatTimeout(), maxDuration); err != nil {
		return err
	}
	var err error
	out.WaitTimeout, err = Duration("wait_timeout", options.GetWaitTimeout(), maxDuration)
	if err != nil {
		return err
	}
	out.Deadline, err = Duration("deadline", options.GetDeadline(), maxDuration)
	if err != nil {
		return err
	}
	out.Delay, err = Duration("delay", options.GetDelay(), maxDuration)
	if err != nil {
		return err
	}
	if err := checkHeaders(options.GetHeaders()); err != nil {
		return err
	}
	if err := checkTags(options.GetTags()); err != nil {
		return err
	}
	return encodeOptions(options, defaults, out)
}

// encodeOptions adds the headers of the submission to a job's options, and sets out.Opts to the
// result, or to nil if that is empty. A header of the job wins over one of the submission.
func encodeOptions(options *heddlev1.JobOptions, defaults *jobDefaults, out *model.Job) error {
	if len(options.GetHeaders()) == 0 {
		options.Headers = defaults.headers
	} else if len(defaults.headers) > 0 {
		merged := maps.Clone(defaults.headers)
		maps.Copy(merged, options.Headers)
		options.Headers = merged
	}
	encoded, err := optionsEncoding.Marshal(options)
	if err != nil {
		return Invalid("", "cannot be encoded: %v", err)
	}
	out.Opts = nil
	if len(encoded) > 0 {
		out.Opts = encoded
	}
	return nil
}

// checkTags checks the tags of a submission or job.
func checkTags(tags []string) error {
	if len(tags) > maxTags {
		return Invalid("tags", "%d tags are over the limit of %d", len(tags), maxTags)
	}
	for i, tag := range tags {
		if err := checkRequiredText(fmt.Sprintf("tags[%d]", i), tag, maxTextBytes); err != nil {
			return err
		}
	}
	return nil
}

// checkHeaders checks the headers of a submission or job.
func checkHeaders(headers map[string]string) error {
	if len(headers) > maxHeaders {
		return Invalid("headers", "%d headers are over the limit of %d", len(headers), maxHeaders)
	}
	for _, key := range slices.Sorted(maps.Keys(headers)) {
		if key == "" {
			return Invalid("headers", "a header has an empty name")
		}
		if err := checkText("headers", key, maxTextBytes); err != nil {
			return err
		}
		if err := checkText(fmt.Sprintf("headers[%q]", key), headers[key], maxHeaderValueBytes); err != nil {
			return err
		}
	}
	return nil
}

// MessageHeaders checks the headers of a message.
func MessageHeaders(headers map[string]string) error {
	if err := flow.CheckHeaderBytes(headers); err != nil {
		return Invalid("headers", "%v", err)
	}
	return checkHeaders(headers)
}

// checkRetry checks a retry policy.
func checkRetry(policy *heddlev1.RetryPolicy) error {
	if err := CheckKnownFields(policy); err != nil {
		return err
	}
	if faults := retry.Faults(policy); len(faults) > 0 {
		return Invalid(faults[0].Field, "%s", faults[0].Problem)
	}
	return nil
}
