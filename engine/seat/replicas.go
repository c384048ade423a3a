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
	"time"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// putEvery is the time between two signs of life in a replica's own row. Rows
	// without one for a minute do not count.
	putEvery = 5 * time.Second
	// readPause is the least time between two reads of the rows.
	readPause = 100 * time.Millisecond
)

// Replica is an engine as the others know it.
type Replica struct {
	// Name is new for each start.
	Name    string
	Version string
	// API is the URL at which everybody may call it; "": none.
	API string
	// Addresses are the host:port at which other replicas may reach it: one of them
	// does, and there the certificate with this SHA-256 is shown.
	Addresses []string
	Key       []byte
	// Features of the log that it understands.
	Features map[string]uint64

	StartedAt time.Time
	Misses    string    // the leader that it does not reach; "": it does
	Here      bool      // it has shown signs of life
	TooOld    bool      // it is below the level of abilities in use, and cannot lead
	SeenAt    time.Time // its last one, by this process's clock
}

// rows are the replicas as last read.
type rows struct {
	reading sync.Mutex // held by who reads them

	mu     sync.Mutex
	all    []Replica
	at     time.Time // when they were read
	put    time.Time // when this replica's own row was written
	misses string    // the leader that this replica does not reach
	// otherSeenAt is when the rows have last had another replica.
	otherSeenAt time.Time
	// proven are the replicas that have answered this one. Only those with this database
	// can: they know its key.
	proven map[string]bool
}

// put writes this replica's row and reads all of them.
func (s *Seat) put(ctx context.Context) error {
	self := &s.cfg.Self
	features, err := json.Marshal(self.Features)
	if err != nil {
		return err
	}
	s.rows.mu.Lock()
	misses := s.rows.misses
	s.rows.mu.Unlock()
	err = s.sql.PutReplica(ctx, db.PutReplicaParams{
		Name: self.Name, Age: time.Since(s.born).Seconds(), Version: self.Version, Api: self.API,
		Addresses: self.Addresses, Key: self.Key, Features: features, Misses: misses,
	})
	if err != nil {
		return fmt.Errorf("tell the other replicas of this one: %w", err)
	}
	s.rows.mu.Lock()
	s.rows.put = time.Now()
	s.rows.mu.Unlock()
	return s.readRows(ctx)
}

// readRows reads the rows, unless somebody else does so meanwhile.
func (s *Seat) readRows(ctx context.Context) error {
	r := &s.rows
	asked := time.Now()
	r.reading.Lock()
	defer r.reading.Unlock()
	r.mu.Lock()
	at := r.at
	r.mu.Unlock()
	if at.After(asked) {
		return nil
	}
	if !pace.Wait(ctx, nil, readPause-time.Since(at)) {
		return ctx.Err()
	}
	begun := time.Now()
	found, err := s.sql.Replicas(ctx)
	if err != nil {
		return fmt.Errorf("read which replicas there are: %w", err)
	}
	all := make([]Replica, len(found))
	for i, f := range found {
		all[i] = Replica{
			Name: f.Name, Version: f.Version, API: f.Api, Addresses: f.Addresses, Key: f.Key,
			StartedAt: f.StartedAt.Time, Misses: f.Misses, Here: f.Here, TooOld: f.TooOld,
			SeenAt: begun.Add(-time.Duration(f.SilentSeconds * float64(time.Second))),
		}
		if err := json.Unmarshal(f.Features, &all[i].Features); err != nil {
			return fmt.Errorf("read what replica %s understands: %w", f.Name, err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all, r.at = all, begun
	if slices.ContainsFunc(all, func(other Replica) bool { return other.Name != s.cfg.Self.Name }) {
		r.otherSeenAt = begun
	}
	maps.DeleteFunc(r.proven, func(name string, _ bool) bool {
		return !slices.ContainsFunc(all, func(o Replica) bool { return o.Name == name })
	})
	return nil
}

// hadCompany reports whether another replica was there within the last minute, by the clock of this process.
func (s *Seat) hadCompany() bool {
	s.rows.mu.Lock()
	defer s.rows.mu.Unlock()
	return time.Since(s.rows.otherSeenAt) < time.Minute
}

// keepRows does what is due for this replica's row, and reads the others' when the
// leader's is missing.
func (s *Seat) keepRows() {
	ctx, cancel := context.WithTimeout(s.life, answerTime)
	defer cancel()
	s.mu.Lock()
	holder := s.now.holder
	s.mu.Unlock()
	s.rows.mu.Lock()
	due := time.Since(s.rows.put) >= putEvery
	s.rows.mu.Unlock()
	_, known := s.replica(holder)
	switch {
	case due:
		_ = s.put(ctx) // it is tried again
	case holder != "" && !known && s.readRows(ctx) == nil:
		s.cfg.Changed()
	}
}

func (s *Seat) replica(name string) (Replica, bool) {
	s.rows.mu.Lock()
	defer s.rows.mu.Unlock()
	for _, r := range s.rows.all {
		if r.Name == name {
			return r, true
		}
	}
	return Replica{}, false
}

// others that have shown signs of life, and may lead.
func (s *Seat) others() (names []string) {
	s.rows.mu.Lock()
	defer s.rows.mu.Unlock()
	for _, r := range s.rows.all {
		if r.Here && r.Name != s.cfg.Self.Name && !r.TooOld {
			names = append(names, r.Name)
		}
	}
	return names
}

// Find tells where a replica is, and its key.
func (s *Seat) Find(ctx context.Context, name string) (addresses []string, key []byte, err error) {
	r, known := s.replica(name)
	if !known {
		if err := s.readRows(ctx); err != nil {
			return nil, nil, err
		}
		r, known = s.replica(name)
		if !known {
			return nil, nil, fmt.Errorf("there is no replica %s any more", name)
		}
	}
	return r.Addresses, r.Key, nil
}

// Knows tells whether a replica has this key.
func (s *Seat) Knows(ctx context.Context, key []byte) bool {
	has := func() bool {
		s.rows.mu.Lock()
		defer s.rows.mu.Unlock()
		for _, r := range s.rows.all {
			if bytes.Equal(r.Key, key) {
				return true
			}
		}
		return false
	}
	return has() || s.readRows(ctx) == nil && has()
}

// Agree returns which levels of features all replicas understand. Before that it
// notes in the seat that the log needs them: an older version that comes later leaves
// the seat alone.
func (s *Seat) Agree(ctx context.Context, levels map[string]uint64) (map[string]uint64, error) {
	if err := s.readRows(ctx); err != nil {
		return nil, err
	}
	common := map[string]uint64{}
	s.rows.mu.Lock()
	for name, level := range levels {
		for _, r := range s.rows.all {
			level = min(level, r.Features[name])
		}
		if level > 0 {
			common[name] = level
		}
	}
	s.rows.mu.Unlock()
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
	rows, err := s.sql.RaiseSeatFeatures(ctx, db.RaiseSeatFeaturesParams{Features: text, Term: r.term, Name: s.cfg.Self.Name})
	if err == nil && rows == 0 {
		err = errTaken
	}
	return common, err
}

var _ raftsched.Others = (*Seat)(nil)

// Leader implements raftsched.Others.
func (s *Seat) Leader() (leader fsm.Member, known bool) {
	s.mu.Lock()
	holder := s.now.holder
	s.mu.Unlock()
	r, known := s.replica(holder)
	s.rows.mu.Lock()
	misses, proven := s.rows.misses, s.rows.proven[holder]
	s.rows.mu.Unlock()
	if !known || holder == s.cfg.Self.Name || holder == misses {
		return fsm.Member{}, false
	}
	if !proven {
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
	now, trouble := s.now, cmp.Or(s.trouble, s.failure)
	st.Terms, st.Elections = s.terms, s.takes // each reign has another node
	s.mu.Unlock()
	st.Node, st.Cluster, st.Term, st.Leader, st.Members = s.cfg.Self.Name, now.cluster, uint64(now.term), fsm.Member{}, nil
	if st.State != "leader" {
		st.State = "follower"
	}
	if st.Trouble == "" && !st.Dispatching {
		st.Trouble = trouble
	}
	s.rows.mu.Lock()
	defer s.rows.mu.Unlock()
	for _, r := range s.rows.all {
		if r.Name == s.cfg.Self.Name {
			r.Misses = s.rows.misses // newer than the row
		}
		m := raftsched.MemberStatus{Member: r.member(), Leader: r.Name == now.holder, LastContact: -1, StartedAt: r.StartedAt, Lonely: r.Misses != "" && r.Misses == now.holder}
		if r.Name != s.cfg.Self.Name {
			m.Unproven = !s.rows.proven[r.Name]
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
		_ = json.Unmarshal([]byte(now.features), &st.Features) // readable tells what is wrong with them
	}
}

// Transfer implements raftsched.Others.
func (s *Seat) Transfer(ctx context.Context, to string) (string, error) {
	if err := s.readRows(ctx); err != nil { // one may just have come
		return "", err
	}
	others := s.others()
	heir, _ := s.replica(to)
	switch {
	case to == s.cfg.Self.Name:
		return "", fmt.Errorf("replica %q is already the leader", to)
	case heir.TooOld:
		return "", fmt.Errorf("replica %q (version %s) is too old to lead; upgrade it", to, heir.Version)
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
