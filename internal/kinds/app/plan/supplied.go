package plan

// Lacking returns the series of either version that need a supplied value for an event with some journaled values.
func (a *App) Lacking(event string, values []byte) (series []*Aggregated) {
	for _, e := range []*Event{a.Active.Event(event), a.Pending.Event(event)} {
		for i := 0; e != nil && i < len(e.Aggregated); i++ {
			if e.Lacks(values, e.Aggregated[i]) {
				series = append(series, e.Aggregated[i])
			}
		}
	}
	return series
}
