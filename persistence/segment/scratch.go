package segment

import "sync"

// maxScratch is the largest buffer that is kept for reuse.
const maxScratch = 16 << 20

// scratch has the buffers that decoding one block needs only briefly. Without it, most of the time goes to clearing and
// collecting them. A nil scratch allocates.
type scratch arena[byte]

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func newScratch() *scratch { return scratches.Get().(*scratch) }

// release invalidates the buffers.
func (s *scratch) release() {
	if s.used = 0; len(s.buffer) <= maxScratch {
		scratches.Put(s)
	}
}

func (s *scratch) take(n int) []byte { return (*arena[byte])(s).take(n) }

// arena hands out slices of one growing buffer. A nil arena allocates.
type arena[T any] struct {
	buffer []T
	used   int
}

// take returns n elements with arbitrary contents. The result is never nil.
func (a *arena[T]) take(n int) []T {
	if a == nil || n == 0 {
		return make([]T, n)
	}
	if a.used+n > len(a.buffer) {
		a.buffer, a.used = make([]T, max(n, 2*len(a.buffer))), 0
	}
	a.used += n
	return a.buffer[a.used-n : a.used : a.used]
}
