package seat

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// ownRowInterval is how often a replica writes its row, to show that it is alive. A row that has not been
	// written for a minute does not count.
	ownRowInterval = 5 * time.Second
	// minReadInterval is the least time between two reads of the rows.
	minReadInterval = 100 * time.Millisecond
)

// Replica is an engine as the others know it.
type Replica struct {
	// Name is new for each start.
	Name    string
	Version string
	// API is the URL at which clients and workers can call it, or empty.
	API string
	// Addresses are the candidates, as host:port, at which other replicas may reach it.
	Addresses []string
	// Key is the SHA-256 of the certificate that it shows to other replicas.
	Key []byte
	// Features has the level of each feature of the log that it understands.
	Features map[string]uint64

	StartedAt time.Time
	Misses    string    // the name of the leader if it cannot reach that, or else empty
	Here      bool      // it has written its row recently
	TooOld    bool      // it is below the level of abilities in use, and cannot lead
	SeenAt    time.Time // when it last wrote its row, by this process's clock
}

// replicaCache has the rows of the table replicas as they were last read, and what this replica has found out itself.
type replicaCache struct {
	readMu sync.Mutex // is held during a read from the database

	mu              sync.Mutex
	all             []Replica
	readAt          time.Time
	ownRowWrittenAt time.Time
	missedLeader    string // the leader that this replica does not reach
	// otherSeenAt is when a read last found another replica.
	otherSeenAt time.Time
	// hasAnswered has the replicas that have answered a probe. Only those that use this very database can, since
	// they need this replica's key.
	hasAnswered map[string]bool
	// hadContact is true once a probe to or from this replica has succeeded. On platforms where none can, a missed
	// leader is normal, and no reason to keep the sessions of silent workers.
	hadContact atomic.Bool
	// probedAt has the time at which the latest probe of each other replica arrived.
	probedAt map[string]time.Time
	// surveyedAt is when this replica, as the leader, last checked who can call it. missedAt is when that last gave a
	// reason to protect sessions.
	surveyedAt, missedAt time.Time
}

// writeOwnRow writes this replica's row, and then reads all rows.
func (s *Seat) writeOwnRow(ctx context.Context) error {
	self := &s.cfg.Self
	features, err := json.Marshal(self.Features)
	if err != nil {
		return err
	}
	s.replicas.mu.Lock()
	missedLeader := s.replicas.missedLeader
	s.replicas.mu.Unlock()
	err = s.queries.PutReplica(ctx, db.PutReplicaParams{
		Name: self.Name, Age: time.Since(s.openedAt).Seconds(), Version: self.Version, Api: self.API,
		Addresses: self.Addresses, Key: self.Key, Features: features, Misses: missedLeader,
	})
	if err != nil {
		return fmt.Errorf("announce this engine to the other replicas: %w", err)
	}
	s.replicas.mu.Lock()
	s.replicas.ownRowWrittenAt = time.Now()
	s.replicas.mu.Unlock()
	return s.readReplicas(ctx)
}

// readReplicas refreshes the cache, unless another goroutine has begun a read since this call began.
func (s *Seat) readReplicas(ctx context.Context) error {
	r := &s.replicas
	calledAt := time.Now()
	r.readMu.Lock()
	defer r.readMu.Unlock()
	r.mu.Lock()
	lastReadAt := r.readAt
	r.mu.Unlock()
	if lastReadAt.After(calledAt) {
		return nil
	}
	if !pace.Wait(ctx, nil, minReadInterval-time.Since(lastReadAt)) {
		return ctx.Err()
	}
	readAt := time.Now()
	found, err := s.queries.Replicas(ctx)
	if err != nil {
		return fmt.Errorf("list the engine replicas: %w", err)
	}
	all := make([]Replica, len(found))
	for i, f := range found {
		all[i] = Replica{
			Name: f.Name, Version: f.Version, API: f.Api, Addresses: f.Addresses, Key: f.Key,
			StartedAt: f.StartedAt.Time, Misses: f.Misses, Here: f.Here, TooOld: f.TooOld,
			SeenAt: readAt.Add(-time.Duration(f.SilentSeconds * float64(time.Second))),
		}
		if err := json.Unmarshal(f.Features, &all[i].Features); err != nil {
			return fmt.Errorf("read which features replica %s supports: %w", f.Name, err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all, r.readAt = all, readAt
	if slices.ContainsFunc(all, func(other Replica) bool { return other.Name != s.cfg.Self.Name }) {
		r.otherSeenAt = readAt
	}
	maps.DeleteFunc(r.probedAt, func(_ string, at time.Time) bool { return time.Since(at) > probeValidity })
	maps.DeleteFunc(r.hasAnswered, func(name string, _ bool) bool {
		return !slices.ContainsFunc(all, func(o Replica) bool { return o.Name == name })
	})
	return nil
}

// hadCompany reports whether another replica was there within the last minute, by the clock of this process.
func (s *Seat) hadCompany() bool {
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	return time.Since(s.replicas.otherSeenAt) < time.Minute
}

// refreshReplicas writes this replica's row when that is due. It also reads the rows if the leader is not in the cache.
func (s *Seat) refreshReplicas() {
	ctx, cancel := context.WithTimeout(s.ctx, queryTimeout)
	defer cancel()
	s.mu.Lock()
	holder := s.lastSeen.holder
	s.mu.Unlock()
	s.replicas.mu.Lock()
	isOwnRowDue := time.Since(s.replicas.ownRowWrittenAt) >= ownRowInterval
	s.replicas.mu.Unlock()
	_, known := s.replica(holder)
	switch {
	case isOwnRowDue:
		_ = s.writeOwnRow(ctx) // the next call tries again
	case holder != "" && !known && s.readReplicas(ctx) == nil:
		s.cfg.Changed()
	}
}

func (s *Seat) replica(name string) (Replica, bool) {
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	for _, r := range s.replicas.all {
		if r.Name == name {
			return r, true
		}
	}
	return Replica{}, false
}

// possibleSuccessors returns the names of the other live replicas that are able to lead.
func (s *Seat) possibleSuccessors() (names []string) {
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	for _, r := range s.replicas.all {
		if r.Here && r.Name != s.cfg.Self.Name && !r.TooOld {
			names = append(names, r.Name)
		}
	}
	return names
}

// Find returns the addresses of a replica, and the hash of its certificate.
func (s *Seat) Find(ctx context.Context, name string) (addresses []string, key []byte, err error) {
	r, known := s.replica(name)
	if !known {
		if err := s.readReplicas(ctx); err != nil {
			return nil, nil, err
		}
		r, known = s.replica(name)
		if !known {
			return nil, nil, fmt.Errorf("replica %s no longer exists", name)
		}
	}
	return r.Addresses, r.Key, nil
}

// Knows reports whether any replica has a certificate with this hash.
func (s *Seat) Knows(ctx context.Context, key []byte) bool {
	has := func() bool {
		s.replicas.mu.Lock()
		defer s.replicas.mu.Unlock()
		for _, r := range s.replicas.all {
			if bytes.Equal(r.Key, key) {
				return true
			}
		}
		return false
	}
	return has() || s.readReplicas(ctx) == nil && has()
}

// Agree returns the levels of features that all replicas understand, up to the given ones. It first records them in the
// seat, so that an older version that starts later does not take it.
func (s *Seat) Agree(ctx context.Context, levels map[string]uint64) (map[string]uint64, error) {
	if err := s.readReplicas(ctx); err != nil {
		return nil, err
	}
	common := map[string]uint64{}
	s.replicas.mu.Lock()
	for name, level := range levels {
		for _, r := range s.replicas.all {
			level = min(level, r.Features[name])
		}
		if level > 0 {
			common[name] = level
		}
	}
	s.replicas.mu.Unlock()
	s.mu.Lock()
	r := s.reign
	s.mu.Unlock()
	if len(common) == 0 || r == nil {
		return nil, nil
	}
	text, err := json.Marshal(common)
	if err != nil {
		return nil, err
	}
	rows, err := s.queries.RaiseSeatFeatures(ctx, db.RaiseSeatFeaturesParams{Features: text, Term: r.term, Name: s.cfg.Self.Name})
	if err == nil && rows == 0 {
		err = errTaken
	}
	return common, err
}

var _ raftsched.Others = (*Seat)(nil)

// Leader implements raftsched.Others.
func (s *Seat) Leader() (leader fsm.Member, known bool) {
	s.mu.Lock()
	holder := s.lastSeen.holder
	s.mu.Unlock()
	r, known := s.replica(holder)
	s.replicas.mu.Lock()
	missedLeader, hasAnswered := s.replicas.missedLeader, s.replicas.hasAnswered[holder]
	s.replicas.mu.Unlock()
	if !known || holder == s.cfg.Self.Name || holder == missedLeader {
		return fsm.Member{}, false
	}
	if !hasAnswered {
		r.API = ""
	}
	return r.member(), true
}

func (r Replica) member() fsm.Member {
	m := fsm.Member{ID: r.Name, APIAddr: r.API, Version: r.Version, Features: r.Features}
	if len(r.Addresses) > 0 {
		m.RaftAddr = r.Addresses[0]
	}
	return m
}

// Describe implements raftsched.Others.
func (s *Seat) Describe(st *raftsched.Status) {
	s.mu.Lock()
	seen := s.lastSeen
	trouble := cmp.Or(s.cannotReadLog, s.cannotReign)
	st.Terms, st.Elections = s.termsSeen, s.timesTaken // each reign has a new Raft node, whose own counts begin at zero
	s.mu.Unlock()
	st.Node = s.cfg.Self.Name
	st.Cluster = seen.cluster
	st.Term = uint64(seen.term)
	st.Leader = fsm.Member{}
	st.Members = nil
	if st.State != "leader" {
		st.State = "follower"
	}
	if st.Trouble == "" && !st.Dispatching {
		st.Trouble = trouble
	}
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	for _, r := range s.replicas.all {
		if r.Name == s.cfg.Self.Name {
			r.Misses = s.replicas.missedLeader // newer than the row
		}
		m := raftsched.MemberStatus{Member: r.member(), Leader: r.Name == seen.holder, LastContact: -1, StartedAt: r.StartedAt, Lonely: r.Misses != "" && r.Misses == seen.holder}
		if r.Name != s.cfg.Self.Name {
			m.Unproven = !s.replicas.hasAnswered[r.Name]
			if st.State == "leader" {
				m.LastContact = max(time.Since(r.SeenAt), 0)
			}
		}
		if m.Leader {
			st.Leader = m.Member
		}
		st.Members = append(st.Members, m)
	}
	if !st.Dispatching {
		_ = json.Unmarshal([]byte(seen.features), &st.Features) // checkLogFeatures reports damaged JSON
	}
}

// Transfer implements raftsched.Others.
func (s *Seat) Transfer(ctx context.Context, to string) (string, error) {
	if err := s.readReplicas(ctx); err != nil { // a replica may have just started
		return "", err
	}
	others := s.possibleSuccessors()
	successor, _ := s.replica(to)
	switch {
	case to == s.cfg.Self.Name:
		return "", fmt.Errorf("replica %q is already the leader", to)
	case successor.TooOld:
		return "", fmt.Errorf("replica %q (version %s) is too old to lead; upgrade it", to, successor.Version)
	case len(others) == 0:
		return "", errors.New("there is no other replica that can lead")
	}
	for _, name := range others {
		if to == "" || name == to {
			return s.Give(ctx, to)
		}
	}
	return "", fmt.Errorf("%w: %q", raftsched.ErrNoMember, to)
}
