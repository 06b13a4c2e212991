package gateway

// callStackBytes makes the runtime choose a stack of 16 KiB, which is enough for a decision.
const callStackBytes = 10 << 10

// growStack grows a new goroutine's stack in one step, while it has few frames to copy. Call it with false: the frame
// is reserved all the same, and is not cleared.
//
//go:noinline
func growStack(use bool) byte {
	if !use {
		return 0
	}
	var frame [callStackBytes]byte
	return firstOf(frame[:])
}

//go:noinline
func firstOf(b []byte) byte { return b[0] }
