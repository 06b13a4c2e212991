package extsort

// Space accounts for the size of one temporary file.
type Space struct {
	// Reserve, if set, is called with each change of the size. A release, which is negative, must not fail.
	Reserve func(bytes int64) error
	used    int64
}

// Used returns the size that is reserved.
func (s *Space) Used() int64 { return s.used }

// Grow reserves more bytes, or releases some if the number is negative.
func (s *Space) Grow(bytes int64) error {
	if s.Reserve != nil && bytes != 0 {
		err := s.Reserve(bytes)
		if err != nil {
			return err
		}
	}
	s.used += bytes
	return nil
}

// Release gives all of the space back.
func (s *Space) Release() { _ = s.Grow(-s.used) }
