package store

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// flowSettings are the options of a flow, in the form in which its row stores them.
type flowSettings struct {
	route                 int32
	priority, maxAttempts int16
	key                   string // the key and the tenant, as package resource packs them
	opts                  []byte // encoded JobOptions
	runAt                 int64  // the earliest start in microseconds since the Unix epoch, or 0
}

// timesOfNewRun returns the times, in microseconds since the Unix epoch, of a run with these settings that is created
// now. runAt is 0 if the run may start at once.
func (s *flowSettings) timesOfNewRun(now time.Time) (runAt, deadlineAt, expiresAt int64) {
	options := decodeJobOptions(s.opts)
	runAt = s.runAt
	if delay := durationMicros(options.GetDelay()); delay > 0 {
		runAt = max(runAt, now.UnixMicro()+delay)
	}
	deadlineAt, expiresAt = create.Deadlines(runAt, now.UnixMicro(), options.GetWaitTimeout().AsDuration(), options.GetDeadline().AsDuration())
	return runAt, deadlineAt, expiresAt
}

// ensureRoute gives the route of a job a number, unless the job is nil or names no queue. It may have to commit for that,
// so call it before the transaction that needs the number.
func (s *Store) ensureRoute(ctx context.Context, job *model.Job) error {
	if job == nil || job.Queue == "" {
		return nil
	}
	return s.routes.Add(ctx, []create.Route{{Queue: job.Queue, Kind: job.Kind}})
}

// settingsOfJob returns the settings of the flow that the sender of a message asks to start. Call ensureRoute first.
// It returns model.ErrOutdated if the engine has forgotten its routes since then.
func (s *Store) settingsOfJob(job *model.Job) (flowSettings, error) {
	route, known := s.RouteID(job.Queue, job.Kind)
	if !known {
		return flowSettings{}, model.ErrOutdated
	}
	settings := flowSettings{
		route: route, priority: cmp.Or(job.Priority, tables.DefaultPriority), maxAttempts: job.MaxAttempts, key: job.Key, opts: job.Opts,
	}
	if !job.RunAt.IsZero() {
		settings.runAt = job.RunAt.UnixMicro()
	}
	return settings, nil
}

// currentSettings returns the settings that the flow's row has.
func (p *roundPlanner) currentSettings() flowSettings {
	row := p.graph.rows[p.id]
	return flowSettings{route: p.flowRow.route, priority: row.priority, maxAttempts: p.flowRow.maxAttempts, key: p.flowRow.key, opts: row.opts}
}

// settingsAfterAgain returns the settings with which the flow continues. They are its current ones, except for those that
// the function has passed to Again.
func (p *roundPlanner) settingsAfterAgain() (flowSettings, error) {
	settings := p.currentSettings()
	changes := p.item.Round.ContinueOptions
	if changes == nil {
		return settings, nil
	}
	if changes.Queue != "" {
		current, _ := p.flush.store.routes.Name(settings.route)
		if current.Kind != changes.Kind {
			return settings, tables.Invalid("round: again_with: the kind is %q, but a flow can only continue as new with its own kind, %q", changes.Kind, current.Kind)
		}
		route, known := p.flush.store.RouteID(changes.Queue, changes.Kind)
		if !known {
			return settings, model.ErrOutdated
		}
		settings.route = route
	}
	settings.priority = cmp.Or(changes.Priority, settings.priority)

	lane := resource.Unpack(settings.key)
	changedLane := resource.Unpack(changes.Key)
	lane.Key = cmp.Or(changedLane.Key, lane.Key)
	lane.Tenant = cmp.Or(changedLane.Tenant, lane.Tenant)
	settings.key = lane.Pack()

	changedOptions := decodeJobOptions(changes.Opts)
	if changedOptions.GetRetry() != nil {
		settings.maxAttempts = changes.MaxAttempts
	}
	options := flow.OptionsAfterAgain(decodeJobOptions(settings.opts), changedOptions)
	options.Tags = flow.WithTags(options.Tags, p.item.Round.Tags) // a default of the kind must not bring an old value back
	opts, err := proto.MarshalOptions{Deterministic: true}.Marshal(options)
	if err != nil {
		return settings, fmt.Errorf("encode the options after Again: %w", err)
	}
	if len(opts) > bounds.Options {
		return settings, tables.Invalid("round: again_with: the options would have %d bytes including the inherited ones, but at most %d are allowed", len(opts), bounds.Options)
	}
	settings.opts = opts
	return settings, nil
}
