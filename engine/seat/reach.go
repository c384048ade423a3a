package seat

import (
	"context"
	"sync"
	"time"
)

const (
	// reachEvery is the pause between two tries to reach the leader, and reachTime
	// bounds one.
	reachEvery = time.Second
	reachTime  = time.Second
)

// miss counts how often in a row this replica has tried the same leader in vain. A new
// one gets its time: fifty replicas that cannot call each other would else take turns.
type miss struct {
	leader string
	times  int
}

// reach tries the leader. One that lives but cannot be called loses the seat in two
// cases: this replica reaches more than half of all, none of which reach the leader
// either; or the leader has no workers, and this replica has some.
func (s *Seat) reach() {
	s.mu.Lock()
	seen := s.now
	s.mu.Unlock()
	if seen.holder == "" || seen.holder == s.cfg.Self.Name || s.reaches(seen.holder, reachTime) {
		s.missed = miss{}
		s.tellMissed("")
		return
	}
	if s.life.Err() != nil {
		return
	}
	if s.missed.leader != seen.holder {
		s.missed = miss{leader: seen.holder}
	}
	s.missed.times++
	s.tellMissed(seen.holder)
	if s.missed.times < staleLooks || !(!seen.workers && s.cfg.Called() || s.outvotes(seen.holder)) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deposes = seen.term
}

func (s *Seat) reaches(name string, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(s.life, within)
	defer cancel()
	return s.cfg.Reaches(ctx, name) == nil
}

// prove calls the replicas that have an API and have never answered. Callers are told only of those that
// have: a copy of a database lists the replicas of the original.
func (s *Seat) prove() {
	var wg sync.WaitGroup
	s.rows.mu.Lock()
	for _, r := range s.rows.all {
		if r.API == "" || !r.Here || r.Name == s.cfg.Self.Name || s.rows.proven[r.Name] {
			continue
		}
		wg.Go(func() {
			if !s.reaches(r.Name, reachTime) {
				return
			}
			s.rows.mu.Lock()
			s.rows.proven[r.Name] = true
			s.rows.mu.Unlock()
			s.cfg.Changed()
		})
	}
	s.rows.mu.Unlock()
	wg.Wait()
}

// tellMissed has the others know which leader this replica does not reach.
func (s *Seat) tellMissed(leader string) {
	s.rows.mu.Lock()
	news := s.rows.misses != leader
	if news {
		s.rows.misses, s.rows.put = leader, time.Time{} // the row is due
	}
	s.rows.mu.Unlock()
	if news {
		s.cfg.Changed()
	}
}

// outvotes tells whether this replica speaks for more than half of all.
func (s *Seat) outvotes(leader string) bool {
	ctx, cancel := context.WithTimeout(s.life, reachTime)
	defer cancel()
	if s.readRows(ctx) != nil {
		return false
	}
	s.rows.mu.Lock()
	all, agree := 0, []string{}
	for _, r := range s.rows.all {
		if !r.Here {
			continue
		}
		all++
		if r.Misses == leader && r.Name != s.cfg.Self.Name {
			agree = append(agree, r.Name)
		}
	}
	s.rows.mu.Unlock()
	if 1+len(agree) <= all/2 {
		return false
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	reached := 1 // this one
	for _, name := range agree {
		wg.Go(func() {
			if s.reaches(name, reachTime) {
				mu.Lock()
				defer mu.Unlock()
				reached++
			}
		})
	}
	wg.Wait()
	return reached > all/2
}
