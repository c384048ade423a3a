// Package sdklock provides durable mutexes and semaphores for flows. A lock has a fixed number of permits, called
// places, for each key. A flow keeps its place while it waits, even for weeks. With one place, the lock is a mutex.
// With more, it limits how many flows can proceed at once.
//
//	var Accounts = sdklock.New("accounts", 1)
//
//	place, err := Accounts.Acquire(f, account)
//	if err != nil {
//		return err
//	}
//	f.Sleep("late bookings", time.Hour)
//	place.Release()
//
// A flow's places are released when it finishes, whatever its outcome. At least one worker must call [Register].
//
// To limit the number of running jobs, use [heddle.Limit], which is much cheaper.
package sdklock

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// maxPlaces leaves the keeper room to wait for all holders and its signals in one First.
const maxPlaces = 90

// ErrBusy is returned by [Lock.AcquireWithin] if the lock is not acquired in time.
var ErrBusy = errors.New("no place became free in time")

var validName = regexp.MustCompile(`^[\pL\pN._ -]{1,30}$`)

// Lock is a family of locks, one for each key. Create it with [New].
type Lock struct {
	name   string
	places int
	queue  string
}

// New returns a lock with 1 to 90 places (permits) per key. The name consists of up to 30 letters, digits, spaces,
// dots, dashes and underscores. If either argument is invalid, a flow that tries to acquire the lock becomes stuck.
//
// You can change the number of places in a later release. An increase takes effect a few seconds after the first
// request with the new number, and also benefits flows that are already waiting. A decrease takes effect when the first
// request with the new number reaches the front of the line.
func New(name string, places int) Lock { return Lock{name: name, places: places} }

// InQueue returns a copy of the lock whose internal flows run in the given queue instead of the default queue.
func (l Lock) InQueue(queue string) Lock {
	l.queue = queue
	return l
}

// Register registers the internal flows that manage locks, so that the worker serves all locks in its queues. This
// worker, and the workers whose flows acquire locks, need a token that is allowed to submit work.
func Register(w heddle.Registry) {
	keeperKind.Do(w, keep)
	claimKind.Handle(w, claimPlace)
}

// Acquire waits until the flow gets a place (permit) for the key. Places are granted in the order in which the requests
// arrive. Acquire is recorded as one call, named "lock <name>".
//
// If a flow is retried between Acquire and [Place.Release], it reacquires the lock before it continues. Children that
// were started while it held the lock are not run again, unless you retry from one of those calls.
func (l Lock) Acquire(f *heddle.Flow, key string) (*Place, error) { return l.acquire(f, key, 0) }

// AcquireWithin is like Acquire, but returns [ErrBusy] if the lock is not acquired within approximately limit. Even an
// uncontended lock takes several replays on a worker to grant, so allow at least a few seconds.
func (l Lock) AcquireWithin(f *heddle.Flow, key string, limit time.Duration) (*Place, error) {
	if limit <= 0 {
		round.Of(f).ExitStuck("lock %q: limit %v: must be positive; to wait without a limit, use Acquire", l.name, limit)
	}
	return l.acquire(f, key, limit)
}

func (l Lock) acquire(f *heddle.Flow, key string, limit time.Duration) (*Place, error) {
	r := round.Of(f)
	switch {
	case !validName.MatchString(l.name):
		r.ExitStuck("lock %.100q: the name must have 1 to 30 letters, digits, spaces, dots, dashes and underscores", l.name)
	case l.places < 1 || l.places > maxPlaces:
		r.ExitStuck("lock %q: places %d: must be 1 to %d (the number of flows that may hold the lock at once); to allow more, spread the flows over several lock keys", l.name, l.places, maxPlaces)
	}
	p := &Place{flow: f, round: r, claim: claim{
		KeeperKey: l.keeperKey(key), Queue: l.queue, Places: l.places, Limit: limit, Holder: f.Address(), MayHold: r.MayHoldUnknownPlace(),
	}}
	p.call = r.BeginHold(p.claim.KeeperKey, builtin.LockCallPrefix+l.name)
	if err := p.await(); err != nil {
		r.EndHold(p.call)
		return nil, err
	}
	return p, nil
}

// keeperKey returns the unique key of the flow that keeps the places of a key. A key that cannot be part of one is hashed.
func (l Lock) keeperKey(key string) string {
	plain := builtin.KeeperKeyPrefix + l.name + ":" + key
	if len(plain) <= bounds.Text && utf8.ValidString(key) && !strings.ContainsRune(key, 0) {
		return plain
	}
	return fmt.Sprintf("%s%s#%x", builtin.KeeperKeyPrefix, l.name, sha256.Sum256([]byte(key)))
}
