package rule

// Tests reports whether the expression applies has() to the variable with an index.
func (e *Expression) Tests(variable int) bool {
	for _, s := range e.slots {
		if s.index == variable && s.presence {
			return true
		}
	}
	return false
}
