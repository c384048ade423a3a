package pace

// GrowStack gives a goroutine that has just started the stack that a call or a query needs. The runtime
// otherwise doubles the stack several times on the way down, and copies all frames each time.
//
//go:noinline
func GrowStack() {
	var room [12 << 10]byte
	keep(room[:])
}

//go:noinline
func keep([]byte) {}
