package segment

import "sync"

// maxScratch is the largest buffer that is kept for reuse.
const maxScratch = 16 << 20

// scratch has the buffers that decoding one block needs only briefly. Without it, most of the time goes to clearing and
// collecting them. A nil scratch allocates.
type scratch struct {
	buffer []byte
	used   int
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func newScratch() *scratch { return scratches.Get().(*scratch) }

// release invalidates the buffers.
func (s *scratch) release() {
	if s.used = 0; len(s.buffer) <= maxScratch {
		scratches.Put(s)
	}
}

// take returns n bytes with arbitrary contents. The result is never nil.
func (s *scratch) take(n int) []byte {
	if s == nil || n == 0 {
		return make([]byte, n)
	}
	if s.used+n > len(s.buffer) {
		s.buffer, s.used = make([]byte, max(n, 2*len(s.buffer))), 0
	}
	s.used += n
	return s.buffer[s.used-n : s.used : s.used]
}
