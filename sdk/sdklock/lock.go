// Package sdklock lets flows take turns. A lock has a number of places for each key, and a flow keeps its place
// while it waits, even for weeks. With one place, the lock is a mutex. With more, it limits how many flows are under way.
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
// A flow that ends loses its places, however it ends. Some worker must call [Register].
//
// To limit jobs while they run, use [heddle.Limit], which is much cheaper.
package sdklock

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/builtin"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// maxPlaces leaves the keeper room to wait for all holders and its signals in one First.
const maxPlaces = 90

// ErrBusy is what [Lock.AcquireWithin] returns if the flow does not get a place in time.
var ErrBusy = errors.New("no place became free in time")

var validName = regexp.MustCompile(`^[\pL\pN._ -]{1,30}$`)

// Lock is a family of locks, one for each key. Create it with [New].
type Lock struct {
	name   string
	places int
	queue  string
}

// New returns a lock with 1 to 90 places for each key. The name has up to 30 letters, digits, spaces, dots, dashes
// and underscores. If the name or the number is invalid, a flow that asks for the lock is stuck.
//
// A release may change the number of places. A higher number applies a few seconds after the first flow has asked with it, also
// to the flows that are already waiting. A lower one applies from the turn of the first flow that has asked with it.
func New(name string, places int) Lock { return Lock{name: name, places: places} }

// InQueue returns the lock with its own work in this queue, instead of the default one.
func (l Lock) InQueue(queue string) Lock {
	l.queue = queue
	return l
}

// Register lets a worker do the work of all locks in its queues. It needs a token that may submit, and so do the workers of the flows that use them.
func Register(w heddle.Registry) {
	keeperKind.Do(w, keep)
	claimKind.Handle(w, claimPlace)
}

// Acquire waits until the flow has a place for the key. Flows get places in the order in which their requests arrive.
// It is one call, named "lock" and the name of the lock.
//
// A flow that is retried between Acquire and [Place.Release] waits for a place again before it goes on. The retry does
// not repeat the children that were started in between, unless it is a retry from such a call.
func (l Lock) Acquire(f *heddle.Flow, key string) (*Place, error) { return l.acquire(f, key, 0) }

// AcquireWithin is Acquire, but returns [ErrBusy] if the flow has no place after about this time. Even a free
// place takes a worker some rounds to grant, so allow a few seconds at least.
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
		r.ExitStuck("lock %q: places %d: must be 1 to %d; for more, spread the flows over several keys", l.name, l.places, maxPlaces)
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
