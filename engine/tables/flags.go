package tables

import (
	"math"
	"math/bits"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Bits of jobs.flags, finished_jobs.flags, batches.flags and workflows.flags.
// A column that may be null means 0 by it.
const (
	// FlagPaused: nothing of the workflow is dispatched. On workflows.
	FlagPaused int32 = 1
	// FlagLeftOut: the job never starts again; a member of the batch was skipped for that reason. It has the bit of
	// FlagPaused, so it is never on workflows.
	FlagLeftOut int32 = 1
	// FlagChildren: edges leave the node.
	FlagChildren int32 = 2
	// FlagHold: edges that would die by the node's failure stay open.
	FlagHold int32 = 4
	// FlagCleanup: follows its edges even inside a cancelled batch.
	FlagCleanup int32 = 8
	// FlagOpen: the batch does not end until sealed.
	FlagOpen int32 = 16
	// FlagCancelled: a batch marked cancelled; a job whose running attempt was
	// told.
	FlagCancelled int32 = 32
	// FlagArgsInPayloads: the args lie in payloads, slot 0.
	FlagArgsInPayloads int32 = 64
	// FlagResultInPayloads: the result lies in payloads, slot 1.
	FlagResultInPayloads int32 = 128
	// FlagReleased: the batch or finished job was released in this life.
	FlagReleased int32 = 256
	// FlagRefused: the finished job is a submission that was refused.
	FlagRefused int32 = 512
	// FlagUnique: the workflow or lone job was submitted with a unique key, which
	// its end may set free.
	FlagUnique int32 = 1024
	// FlagTimed: the job was submitted with a time or a delay. Rows of earlier versions
	// lack it.
	FlagTimed int32 = 2048
	// FlagFlow: the job is a flow. On workflows: node 1 is a flow that was submitted alone.
	FlagFlow = model.FlagFlow // 1 << 12
	// FlagParked: the flow waits for a call, a message or a time. Its row has StateBlocked.
	FlagParked int32 = 1 << 13
	// FlagStopping: the flow was cancelled, and has to undo its work.
	FlagStopping int32 = 1 << 14
	// FlagBegun: the flow may have work to undo. A round has stored something or was cut off, or Again has started it.
	FlagBegun = model.FlagBegun // 1 << 19
	// FlagUsed: the flow has acted on the outcome of this call, or has forgotten it.
	FlagUsed int32 = 1 << 25
	// FlagFilling: the batch does not start until its flow has added all of it.
	FlagFilling int32 = 1 << 26
	// FlagOverdue: the flow is stopping because its deadline is over.
	FlagOverdue int32 = 1 << 27
	// FlagCall: the node is a call of a flow. Its batch, or parent, is the job of that flow.
	FlagCall int32 = 1 << 28
	// FlagNew is in no row. The leader adds it to a job that it has just created or released for the first time,
	// and that therefore has stored nothing. A job that is given back is read again, without it.
	FlagNew = model.FlagNew // 1 << 29
	// FlagWithdrawn: the wait was skipped, because what follows it went on without it.
	FlagWithdrawn int32 = 1 << 15
	// FlagCutOff: an attempt of the job was lost or timed out, so it may have done its work even if it does not succeed.
	// A flow loses the flag when it gets further. It is the sign bit, so SQL tests it with "flags < 0".
	FlagCutOff int32 = math.MinInt32
)

// The size of args that lie in payloads is in five bits of a job's flags: of how
// many bits the number of its KiB has. 0: unknown, the row is of an earlier version.
const (
	argsSizeShift       = 20
	argsSizeMask  int32 = 31 << argsSizeShift
	// unknownArgs is taken for the size of those.
	unknownArgs = 32 << 10
)

// ArgsFlags are the flags of a job whose args lie in payloads.
func ArgsFlags(size int) int32 {
	return FlagArgsInPayloads | int32(bits.Len(uint(size>>10)))<<argsSizeShift
}

// WithoutArgsFlags takes those out.
func WithoutArgsFlags(flags int32) int32 { return flags &^ (FlagArgsInPayloads | argsSizeMask) }

// ArgsElsewhere is about how many bytes of a job's args lie in payloads, and never
// less than there are.
func ArgsElsewhere(flags int32) int32 {
	switch class := flags & argsSizeMask >> argsSizeShift; {
	case flags&FlagArgsInPayloads == 0:
		return 0
	case class == 0:
		return unknownArgs
	default:
		return int32(min(int64(1)<<(class+10), math.MaxInt32))
	}
}

// PayloadThreshold is the size in bytes above which args and results live in
// payloads instead of their job's row.
const PayloadThreshold = 1024

// Slots of payloads.
const (
	SlotArgs   int16 = 0
	SlotResult int16 = 1
)

// Values of jobs.state; batches and workflows add StateEnded.
const (
	StateBlocked  int16 = 0
	StateReleased int16 = 1
	StateEnded    int16 = 2
)

// DefaultPriority is that of a job when neither it nor a batch around it has
// one. batches.priority and workflows.priority hold what a member without one
// of its own inherits; 0 means DefaultPriority.
const DefaultPriority int16 = 2

// MarkNew adds FlagNew to the jobs that have never run, among those that a transaction has just made ready.
func MarkNew(ready []dispatch.Row) []dispatch.Row {
	for i := range ready {
		if ready[i].Turn == 0 {
			ready[i].Flags |= FlagNew
		}
	}
	return ready
}
