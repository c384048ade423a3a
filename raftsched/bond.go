package raftsched

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A node stores two values of its own in Raft's stable store, under these keys.
var (
	keyNode = []byte("heddle/node") // the id of the node that owns the data directory
	keyBond = []byte("heddle/bond") // the encoded bond
)

// bond says which cluster a node belongs to. The node's Raft accepts connections only from members of that
// cluster, so a node can never serve in two.
//
// Before a cluster exists, the bond is a promise: the node has agreed to form that cluster, and no other.
type bond struct {
	// cluster is the id of the cluster, or zero if the node belongs to none.
	cluster uid.Workflow
	// founders are the sorted ids of the nodes that form the cluster. They are set while the bond is a promise.
	// The first one is the founder, which alone bootstraps Raft. It draws a new cluster id for each set of nodes
	// that it tries, and a new id from it is the only thing that voids a promise.
	founders []string
}

func (b bond) isZero() bool { return b.cluster == uid.Workflow{} }

// founder returns the id of the node to which the promise was made, or "" if the bond is not a promise.
func (b bond) founder() string {
	if len(b.founders) == 0 {
		return ""
	}
	return b.founders[0]
}

// bondFormat is the first byte of an encoded bond.
const bondFormat = 1

// encode returns the stored form: bondFormat, the cluster id, the number of founders, and each founder's id
// after its length.
func (b bond) encode() []byte {
	out := append([]byte{bondFormat}, b.cluster[:]...)
	out = binary.AppendUvarint(out, uint64(len(b.founders)))
	for _, id := range b.founders {
		out = append(binary.AppendUvarint(out, uint64(len(id))), id...)
	}
	return out
}

func decodeBond(in []byte) (b bond, err error) {
	errMalformed := fmt.Errorf("bond %x: %w", in, fsm.ErrMalformed)
	if len(in) < 1+len(b.cluster) || in[0] != bondFormat {
		return b, errMalformed
	}
	copy(b.cluster[:], in[1:])
	in = in[1+len(b.cluster):]
	readLength := func() (int, bool) {
		v, n := binary.Uvarint(in)
		if n <= 0 || v > uint64(len(in)-n) {
			return 0, false
		}
		in = in[n:]
		return int(v), true
	}
	count, ok := readLength()
	for ; ok && count > 0; count-- {
		var size int
		size, ok = readLength()
		if ok {
			b.founders = append(b.founders, string(in[:size]))
			in = in[size:]
		}
	}
	if !ok || len(in) != 0 {
		return b, errMalformed
	}
	return b, nil
}

// bondStore has the bond of a node. A change is written to the disk before anybody can see it.
type bondStore struct {
	mu      sync.Mutex
	stable  raft.StableStore
	current bond
}

func openBondStore(stable raft.StableStore) (*bondStore, error) {
	b := &bondStore{stable: stable}
	saved, err := readKey(stable, keyBond)
	if err != nil {
		return nil, fmt.Errorf("read which cluster this node belongs to: %w", err)
	}
	if saved != nil {
		b.current, err = decodeBond(saved)
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// readKey returns the value of a key, or nil if it has none.
func readKey(stable raft.StableStore, key []byte) ([]byte, error) {
	v, err := stable.Get(key)
	if err != nil && err.Error() != "not found" { // Raft itself recognizes a missing key by this text
		return nil, err
	}
	if len(v) == 0 {
		return nil, nil
	}
	return v, nil
}

func (b *bondStore) get() bond {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.current
}

// set replaces the bond, whatever it was before.
func (b *bondStore) set(to bond) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.saveLocked(to)
}

// saveLocked writes the bond if it has changed. The caller holds b.mu.
func (b *bondStore) saveLocked(to bond) error {
	if b.current.cluster == to.cluster && slices.Equal(b.current.founders, to.founders) {
		return nil
	}
	if err := b.stable.Set(keyBond, to.encode()); err != nil {
		return fmt.Errorf("record which cluster this node belongs to: %w", err)
	}
	b.current = to
	return nil
}

var errPromised = errors.New("promised to another founder")

// promise binds a fresh node to a cluster that is about to be formed. It returns errPromised if the node is
// already bound to another cluster, unless both have the same founder.
func (b *bondStore) promise(to bond) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.current.isZero() && b.current.cluster != to.cluster && b.current.founder() != to.founder() {
		return errPromised
	}
	return b.saveLocked(to)
}

// releaseIfAbandoned drops the promise if from is its founder, and now names another cluster.
func (b *bondStore) releaseIfAbandoned(from Introduction) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	isFounder := !b.current.isZero() && b.current.founder() == from.ID
	namesOtherCluster := from.Cluster != (uid.Workflow{}) && from.Cluster != b.current.cluster
	if !isFounder || !namesOtherCluster {
		return nil
	}
	return b.saveLocked(bond{})
}
