package raftsched

import (
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	leaseBatchSize = 5000 // leases compared with their rows in one read
	walkPageRows   = 5000 // rows of one page of the takeover's walk
	maxWalkPages   = 40   // pages it reads at most; scans find the rest
	maxEpochRaises = 5    // proposals of Lead until the epoch is above the floor
)

// beginEpoch begins the epoch: applied here, so the state is complete up to it.
func (r *reign) beginEpoch(floor uint64) error {
	res, err := r.commit(fsm.Lead{Node: r.node.cfg.ID, Floor: floor})
	if err != nil {
		return fmt.Errorf("begin reign: %w", err)
	}
	r.epoch.Store(res.Epoch)
	return nil
}

// takeOver makes this reign the only writer, then learns what is true, then
// lets the loop dispatch. The order of the steps is the protocol.
func (r *reign) takeOver() error {
	cluster, err := r.recordClusterAndSelf()
	if err != nil {
		return err
	}
	r.spawn(r.runSteward)
	if err := r.fence(cluster); err != nil {
		return err
	}
	if err := r.loadRoutesAndLimits(); err != nil {
		return err
	}
	if err := r.reconcileLeases(); err != nil {
		return err
	}
	if err := r.closeDeadSessions(); err != nil {
		return err
	}
	if err := r.loadReadyJobs(); err != nil {
		return err
	}
	return r.call(func(l *loop) { l.beginDispatching() })
}

// recordClusterAndSelf sees that the cluster has its id and this member its record.
func (r *reign) recordClusterAndSelf() (uid.Workflow, error) {
	cfg := &r.node.cfg
	self := cfg.memberRecord()
	var cluster uid.Workflow
	var known fsm.Member
	r.node.state.read(func(s *fsm.State) {
		cluster = s.Cluster()
		known, _ = s.Member(cfg.ID)
	})
	want := cluster
	switch {
	case cfg.Cluster != uid.Workflow{}:
		want = cfg.Cluster
	case cluster == uid.Workflow{}:
		want = r.node.bondStore.get().cluster
		if want == (uid.Workflow{}) {
			want = newClusterID()
		}
	}
	if want != cluster {
		if _, err := r.commit(fsm.Adopt{Cluster: want}); err != nil {
			return want, fmt.Errorf("adopt cluster id %v: %w", want, err)
		}
	}
	if !known.Equal(self) {
		if _, err := r.commit(fsm.SetMember{Member: self}); err != nil {
			return want, fmt.Errorf("introduce member %q: %w", cfg.ID, err)
		}
	}
	return want, nil
}

// fence shuts out every older reign's transactions (I6). A database that has
// seen a higher epoch names it; the epoch is then raised above it.
func (r *reign) fence(cluster uid.Workflow) error {
	for range maxEpochRaises {
		epoch := r.epoch.Load()
		floor, err := r.node.store.Takeover(r.ctx, cluster, epoch)
		if err != nil {
			// Also in doubt: the next reign proposes an epoch of its own.
			return fmt.Errorf("take over the database: %w", err)
		}
		if floor < epoch {
			return nil
		}
		if err := r.beginEpoch(floor); err != nil {
			return err
		}
		// Workers that were told the lower epoch hear of this one.
		if err := r.call(func(l *loop) { l.announceEpoch() }); err != nil {
			return err
		}
	}
	return errors.New("take over the database: its epoch keeps rising")
}

// loadRoutesAndLimits reads what says who uses which resources, and how many at once: the leases
// that come next count.
func (r *reign) loadRoutesAndLimits() error {
	routes, err := r.node.store.Routes(r.ctx)
	if err != nil {
		return fmt.Errorf("read routes: %w", err)
	}
	var limits []dispatch.Limit
	var closed []dispatch.Closed
	var lost dispatch.Lost
	if store, ok := r.node.store.(LimitStore); ok {
		limits, err = store.Limits(r.ctx)
		if err != nil {
			return fmt.Errorf("read limits: %w", err)
		}
		closed, err = store.Closed(r.ctx)
		if err != nil {
			return fmt.Errorf("read closed resources: %w", err)
		}
		lost, err = store.Lost(r.ctx)
		if err != nil {
			return fmt.Errorf("read the starts of a lost log: %w", err)
		}
	}
	return r.call(func(l *loop) {
		l.setRoutes(routes)
		l.dispatcher.SetWindows(func(resource string) (w fsm.Window) {
			l.node.state.read(func(s *fsm.State) { w = s.Window(resource) })
			return w
		})
		l.dispatcher.SetLost(lost)
		l.dispatcher.SetLimits(limits)
		for _, c := range closed {
			l.dispatcher.Close(c.Resource, c.Until, 0)
		}
	})
}

// reconcileLeases compares every lease with its row. A lease whose row is gone or has
// another turn has its fact written already: it is released here, before any
// row is read for a window.
func (r *reign) reconcileLeases() error {
	var leases []fsm.Lease
	r.node.state.read(func(s *fsm.State) {
		leases = make([]fsm.Lease, 0, s.Len())
		for l := range s.Leases {
			leases = append(leases, l)
		}
	})
	var stale []fsm.Release
	for len(leases) > 0 {
		chunk := leases[:min(leaseBatchSize, len(leases))]
		leases = leases[len(chunk):]
		facts, err := r.node.store.Leases(r.ctx, chunk)
		if err != nil {
			return fmt.Errorf("read leased jobs: %w", err)
		}
		if len(facts) != len(chunk) {
			return fmt.Errorf("read leased jobs: %d answers to %d leases", len(facts), len(chunk))
		}
		var held []LeaseFact
		var ordinals []uint32
		r.node.state.read(func(s *fsm.State) {
			for i := range facts {
				rel, ok := s.Release(chunk[i].Job, chunk[i].ID)
				switch {
				case !ok: // its session was closed meanwhile
				case facts[i].Held:
					held = append(held, facts[i])
					ordinals = append(ordinals, rel.Ordinal)
				default:
					stale = append(stale, rel)
				}
			}
		})
		if err := r.call(func(l *loop) { l.adoptLeases(held, ordinals) }); err != nil {
			return err
		}
	}
	if len(stale) > 0 {
		if _, err := r.commit(&fsm.Schedule{Epoch: r.epoch.Load(), Releases: stale}); err != nil {
			return fmt.Errorf("release leases whose facts are written: %w", err)
		}
	}
	return nil
}

// closeDeadSessions closes, as lost, the sessions of processes that have certainly
// ended: workers that lived in an engine that died.
func (r *reign) closeDeadSessions() error {
	if r.node.cfg.DeadProcess == nil {
		return nil
	}
	var sessions []fsm.Session
	r.node.state.read(func(s *fsm.State) { sessions = s.Sessions() })
	for _, se := range sessions {
		if !se.Closing && r.node.cfg.DeadProcess(se.Process) {
			if _, err := r.commit(fsm.CloseSession{Session: se.ID, Lost: true}); err != nil {
				return fmt.Errorf("close session %d of a dead process: %w", se.ID, err)
			}
		}
	}
	return nil
}

// loadReadyJobs reads the pauses, and by one ordered walk the streams and the front of each.
func (r *reign) loadReadyJobs() error {
	store := r.node.store
	queues, workflows, err := store.Paused(r.ctx)
	if err != nil {
		return fmt.Errorf("read pauses: %w", err)
	}
	if err := r.call(func(l *loop) { l.setPauses(queues, workflows) }); err != nil {
		return err
	}
	var after dispatch.LanePriority
	for page := range maxWalkPages {
		var mark dispatch.Mark
		if err := r.call(func(l *loop) { mark = l.dispatcher.Begin() }); err != nil {
			return err
		}
		asked := time.Now()
		loaded, more, err := store.Walk(r.ctx, after, page == 0, r.node.cfg.Window, walkPageRows)
		if err != nil {
			return fmt.Errorf("walk the ready jobs: %w", err)
		}
		if err := r.call(func(l *loop) {
			l.clock.sampleFromRead(asked, loaded)
			l.dispatcher.Walked(mark, loaded)
		}); err != nil {
			return err
		}
		if page == 0 && len(loaded) == 0 {
			return r.readDatabaseClock()
		}
		if !more || len(loaded) == 0 {
			return nil
		}
		after = loaded[len(loaded)-1].Lane
	}
	return nil
}

// readDatabaseClock reads a stream that has no rows, for the time that comes with the answer.
// Without a clock no sweep is ever due, and only a hint would bring the first job.
func (r *reign) readDatabaseClock() error {
	asked := time.Now()
	loaded, err := r.node.store.Load(r.ctx, []dispatch.Load{{Limit: 1}})
	if err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	return r.call(func(l *loop) { l.clock.sampleFromRead(asked, loaded) })
}
