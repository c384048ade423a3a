package flows

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// The id of a run that Again has started says which chain it belongs to. So it finds the flow after retention has dropped the
// run, and nothing has to be kept for that. It is a UUIDv7 with these bits:
//
//	48  the millisecond in which the run began
//	 4  the version
//	 4  a counter, which tells the runs of one millisecond apart
//	 8  a checksum of the code, by which GuessChainCode knows such an id
//	 2  the variant
//	62  the ChainCode; its last 32 bits are masked with a hash of the id's first half, since people tell runs apart by them
//
// The SQL functions heddle_chain_code and heddle_chain_of_dropped_run read the same bits.
const (
	versionAndCounterByte = 6
	checksumByte          = 7
	versionBits           = 0x70
	counterMask           = 0x0f
	variantBits           = 0b10 << 62
	codeMask              = 1<<62 - 1
	tickMask              = 1<<30 - 1
)

// ChainCode stands for a chain in the ids of its later runs. It has 30 bits of the tick of 1,024 ms in which the first run began,
// by which the index of chains is searched, and 32 bits of a hash of that run's id.
type ChainCode uint64

// GuessChainCode returns the code of a run's chain, as far as its id shows it. It is wrong for one first run in 256, and for
// later runs that an earlier release has started.
func GuessChainCode(run uid.Workflow) ChainCode {
	masked := binary.BigEndian.Uint64(run[8:]) & codeMask
	if inID := ChainCode(masked ^ hash32(run[:8])); inID.checksum() == run[checksumByte] {
		return inID
	}
	tick := uint64(uid.Time(run).UnixMilli()) >> 10
	return ChainCode((tick&tickMask)<<32 | hash32(run[:]))
}

// NextRunID returns the id of the run that continues previous at the time now.
func (c ChainCode) NextRunID(previous uid.Workflow, now time.Time) uid.Workflow {
	next := uid.First(now)
	counter := (previous[versionAndCounterByte] + 1) & counterMask
	next[versionAndCounterByte] = versionBits | counter
	next[checksumByte] = c.checksum()
	masked := uint64(c) ^ hash32(next[:8])
	binary.BigEndian.PutUint64(next[8:], variantBits|masked)
	return next
}

// checksum returns the last byte of the hash that is in the code.
func (c ChainCode) checksum() byte { return byte(c) }

func hash32(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return uint64(binary.BigEndian.Uint32(sum[:]))
}
