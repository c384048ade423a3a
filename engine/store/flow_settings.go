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
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/resource"
)

// flowSettings are the options of a flow, in the form that its row has.
type flowSettings struct {
	route                 int32
	priority, maxAttempts int16
	key                   string // with the tenant
	opts                  []byte
	runAt                 int64 // the earliest start in microseconds, or 0
}

// clocks returns the times of a run with these settings that is created now. runAt is 0 if it starts at once.
func (s *flowSettings) clocks(now time.Time) (runAt, deadlineAt, expiresAt int64) {
	options := decodeJobOptions(s.opts)
	runAt = s.runAt
	if delay := durationMicros(options.GetDelay()); delay > 0 {
		runAt = max(runAt, now.UnixMicro()+delay)
	}
	deadlineAt, expiresAt = create.Clocks(runAt, now.UnixMicro(), options.GetWaitTimeout().AsDuration(), options.GetDeadline().AsDuration())
	return runAt, deadlineAt, expiresAt
}

// ensureRoute adds the route of a flow to the dictionary, unless the flow names no queue. It runs before the transaction.
func (s *Store) ensureRoute(ctx context.Context, job *model.Job) error {
	if job == nil || job.Queue == "" {
		return nil
	}
	return s.routes.Add(ctx, []create.Route{{Queue: job.Queue, Kind: job.Kind}})
}

// senderSettings returns the settings of the flow that the sender of a message has asked to start. Its route must be known.
func (s *Store) senderSettings(job *model.Job) (flowSettings, error) {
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

// settings returns those that the flow has now.
func (t *roundPlanner) settings() flowSettings {
	row := t.g.rows[t.id]
	return flowSettings{route: t.row.route, priority: row.priority, maxAttempts: t.row.maxAttempts, key: t.row.key, opts: row.opts}
}

// settingsAfterAgain returns the flow's settings, with those in their place that its round has set.
func (t *roundPlanner) settingsAfterAgain() (flowSettings, error) {
	settings, with := t.settings(), t.item.Round.ContinueOptions
	if with == nil {
		return settings, nil
	}
	if with.Queue != "" {
		own, _ := t.f.store.routes.Name(settings.route)
		if own.Kind != with.Kind {
			return settings, tables.Invalid("round: again_with: the kind is %q, but a flow can only begin anew as its own kind, %q", with.Kind, own.Kind)
		}
		route, known := t.f.store.RouteID(with.Queue, with.Kind)
		if !known {
			return settings, model.ErrOutdated
		}
		settings.route = route
	}
	settings.priority = cmp.Or(with.Priority, settings.priority)

	lane, newLane := resource.Unpack(settings.key), resource.Unpack(with.Key)
	lane.Key, lane.Tenant = cmp.Or(newLane.Key, lane.Key), cmp.Or(newLane.Tenant, lane.Tenant)
	settings.key = lane.Pack()

	newOptions := decodeJobOptions(with.Opts)
	if newOptions.GetRetry() != nil {
		settings.maxAttempts = with.MaxAttempts
	}
	opts, err := proto.MarshalOptions{Deterministic: true}.Marshal(flow.OptionsAfterAgain(decodeJobOptions(settings.opts), newOptions))
	if err != nil {
		return settings, fmt.Errorf("encode the options after Again: %w", err)
	}
	if len(opts) > bounds.Options {
		return settings, tables.Invalid("round: again_with: the options would have %d bytes with those that stay, but at most %d are allowed", len(opts), bounds.Options)
	}
	settings.opts = opts
	return settings, nil
}
