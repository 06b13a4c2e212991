package history

import "sync"

// scanLock is a mutex that may be held during a scan. A goroutine that waits for a [sync.Mutex] stops simulated time,
// so a throttled scan would never release it.
type scanLock struct {
	mu       sync.Mutex
	released sync.Cond
	held     bool
}

func (l *scanLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released.L == nil {
		l.released.L = &l.mu
	}
	for l.held {
		l.released.Wait()
	}
	l.held = true
}

func (l *scanLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = false
	l.released.Signal()
}
