package wallclock

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

var (
	// secondsAhead points into the shared file.
	secondsAhead = new(int64)
	// trueClock is the address of the kernel's clock_gettime, once hookClock has replaced it.
	trueClock uintptr
)

// hookClock has the runtime call movedClock in place of the kernel's clock_gettime, and returns the address of that.
// It returns 0 and changes nothing if the kernel offers no such function.
func hookClock(original *uintptr) uintptr

func init() {
	if path := os.Getenv(Env); path != "" {
		if err := Follow(path); err != nil {
			panic(err)
		}
	}
}

// Follow makes this process follow a file, which it creates if need be. Call it before the clock is moved.
func Follow(path string) error {
	const size = 8
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("follow a clock: %w", err)
	}
	defer file.Close()
	if err := file.Truncate(size); err != nil {
		return fmt.Errorf("follow a clock: %w", err)
	}
	shared, err := syscall.Mmap(int(file.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("follow the clock %s: %w", path, err)
	}
	secondsAhead = (*int64)(unsafe.Pointer(&shared[0]))
	if trueClock == 0 && hookClock(&trueClock) == 0 {
		return errors.New("follow a clock: this kernel has no vDSO")
	}
	return nil
}

// Turn sets by how much the clock is ahead of the true time, in whole seconds, for all processes that follow the file.
func Turn(ahead time.Duration) { atomic.StoreInt64(secondsAhead, int64(ahead/time.Second)) }
