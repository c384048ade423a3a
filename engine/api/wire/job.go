package wire

import (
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
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/retry"
)

// args picks the arguments of a job and checks their size.
func (l Limits) args(spec *heddlev1.JobSpec) ([]byte, error) {
	return l.bytesOrJSON("args", spec.GetArgs(), spec.GetArgsJson())
}

// optionsEncoding of options is deterministic: the digest of a repeated submission
// must be that of the first.
var optionsEncoding = proto.MarshalOptions{Deterministic: true}

// jobDefaults are what a submission hands down to its jobs.
type jobDefaults struct {
	headers        map[string]string
	encodedOptions []byte // JobOptions with only the headers; nil: none
	runAt          time.Time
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

// convertJob converts a job's description. It may change the options in spec.
func (l Limits) convertJob(spec *heddlev1.JobSpec, d *jobDefaults, out *model.Job) error {
	if err := known(spec); err != nil {
		return err
	}
	if err := checkRequiredText("kind", spec.GetKind(), maxTextBytes); err != nil {
		return err
	}
	if err := checkText("queue", spec.GetQueue(), maxTextBytes); err != nil {
		return err
	}
	if spec.GetQueue() == model.WaitQueue {
		return invalid("queue", "%q has no workers; to wait for a signal or a time, set wait instead of job", spec.GetQueue())
	}
	if err := between("priority", spec.GetPriority(), 0, 4); err != nil {
		return err
	}
	key, err := packKey(spec)
	if err != nil {
		return err
	}
	at, err := moment("run_at", spec.GetRunAt())
	if err != nil {
		return err
	}
	if at.Before(d.runAt) {
		at = d.runAt
	}
	args, err := l.args(spec)
	if err != nil {
		return err
	}
	*out = model.Job{
		Kind: spec.GetKind(), Queue: spec.GetQueue(), Key: key,
		Priority: int16(spec.GetPriority()), RunAt: at, Args: args,
		MaxAttempts: retry.DefaultAttempts, Opts: d.encodedOptions,
	}
	if out.Queue == "" {
		out.Queue = defaultQueue
	}
	if spec.Options == nil {
		return nil
	}
	return Within("options", convertOptions(spec.Options, d, out))
}

// convertFlow converts the description of a flow.
func (l Limits) convertFlow(spec *heddlev1.JobSpec, d *jobDefaults, out *model.Job) error {
	if err := checkRequiredText("kind", spec.GetKind(), maxTextBytes-len(flow.Prefix)); err != nil {
		return err
	}
	if strings.HasPrefix(spec.GetKind(), flow.Prefix) {
		return invalid("kind", "%q begins with %q, which the engine adds; leave that out", spec.GetKind(), flow.Prefix)
	}
	if len(spec.GetUses()) > 0 {
		return invalid("uses", "%q is set, but a flow holds nothing while it waits; give it to the jobs that the flow starts", spec.GetUses())
	}
	if err := l.convertJob(spec, d, out); err != nil {
		return err
	}
	out.Kind, out.Flow = flow.Prefix+out.Kind, true
	return nil
}

// packKey packs the key of a job with its tenant and resources.
func packKey(spec *heddlev1.JobSpec) (string, error) {
	if err := checkText("key", spec.GetKey(), maxTextBytes); err != nil {
		return "", err
	}
	lane := resource.Lane{Key: spec.GetKey(), Tenant: spec.GetTenant(), Uses: spec.GetUses()}
	var fault *resource.Fault
	if errors.As(lane.Check(), &fault) {
		return "", invalid(fault.Field, "%s", fault.Problem)
	}
	return lane.Pack(), nil
}

// convertOptions checks a job's options, merges the headers of the submission into
// them, and encodes them unless they are empty.
func convertOptions(o *heddlev1.JobOptions, d *jobDefaults, out *model.Job) error {
	if err := known(o); err != nil {
		return err
	}
	o.KeyStamp = nil // a job that is submitted with the options of another one is other work
	if r := o.GetRetry(); r != nil {
		if err := checkRetry(r); err != nil {
			return Within("retry", err)
		}
		if n := r.GetAttempts(); n > 0 {
			out.MaxAttempts = int16(n)
		}
	}
	if _, err := Duration("timeout", o.GetTimeout(), maxDuration); err != nil {
		return err
	}
	if _, err := Duration("heartbeat_timeout", o.GetHeartbeatTimeout(), maxDuration); err != nil {
		return err
	}
	var err error
	out.WaitTimeout, err = Duration("wait_timeout", o.GetWaitTimeout(), maxDuration)
	if err != nil {
		return err
	}
	out.Deadline, err = Duration("deadline", o.GetDeadline(), maxDuration)
	if err != nil {
		return err
	}
	out.Delay, err = Duration("delay", o.GetDelay(), maxDuration)
	if err != nil {
		return err
	}
	if err := checkHeaders(o.GetHeaders()); err != nil {
		return err
	}
	if err := checkTags(o.GetTags()); err != nil {
		return err
	}
	return encodeOptions(o, d, out)
}

// encodeOptions writes the merged options into out.
func encodeOptions(o *heddlev1.JobOptions, d *jobDefaults, out *model.Job) error {
	if len(o.GetHeaders()) == 0 {
		o.Headers = d.headers
	} else if len(d.headers) > 0 {
		merged := maps.Clone(d.headers)
		maps.Copy(merged, o.Headers)
		o.Headers = merged
	}
	encoded, err := optionsEncoding.Marshal(o)
	if err != nil {
		return invalid("", "cannot be encoded: %v", err)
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
		return invalid("tags", "%d tags are over the limit of %d", len(tags), maxTags)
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
		return invalid("headers", "%d headers are over the limit of %d", len(headers), maxHeaders)
	}
	for _, key := range slices.Sorted(maps.Keys(headers)) {
		if key == "" {
			return invalid("headers", "the name of one of them is empty")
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

// checkRetry checks a retry policy.
func checkRetry(r *heddlev1.RetryPolicy) error {
	if err := known(r); err != nil {
		return err
	}
	if faults := retry.Faults(r); len(faults) > 0 {
		return invalid(faults[0].Field, "%s", faults[0].Problem)
	}
	return nil
}
