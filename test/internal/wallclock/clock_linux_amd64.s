#include "textflag.h"

// func hookClock(original *uintptr) uintptr
TEXT ·hookClock(SB), NOSPLIT, $0-16
	MOVQ  runtime·vdsoClockgettimeSym(SB), AX
	MOVQ  AX, ret+8(FP)
	TESTQ AX, AX
	JZ    done
	MOVQ  original+0(FP), CX
	MOVQ  AX, (CX)
	LEAQ  movedClock<>(SB), AX
	MOVQ  AX, runtime·vdsoClockgettimeSym(SB)

done:
	RET

// movedClock is called as the C function clock_gettime: DI is the clock, and SI points to the seconds of the result.
TEXT movedClock<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ  ·trueClock(SB), AX
	TESTL DI, DI // CLOCK_REALTIME is 0
	JZ    wall
	JMP   AX

wall:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·secondsAhead(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI)
	RET
