package grains

// WithActive returns a catalog of the same kinds in which active selects the version that runs. It returns 0 for a
// kind that is not active yet, and must be safe for concurrent use. A node uses it during a rolling upgrade.
func (c *Catalog) WithActive(active func(kind string) uint32) *Catalog {
	with := *c
	with.active = active
	return &with
}

// EventCheck returns an error if some node would not understand all of an event, as when it sets a new field during
// a rolling upgrade. It also returns the payload without such fields. It must be safe for concurrent use.
type EventCheck func(kind, event string, payload []byte) (rest []byte, err error)

// WithEventCheck returns a catalog of the same kinds whose CheckEvent calls check.
func (c *Catalog) WithEventCheck(check EventCheck) *Catalog {
	with := *c
	with.check = check
	return &with
}

// CheckEvent runs the catalog's [EventCheck]. Without one, every event passes.
func (c *Catalog) CheckEvent(kind, event string, payload []byte) (rest []byte, err error) {
	if c.check == nil {
		return payload, nil
	}
	return c.check(kind, event, payload)
}

// Active returns the version of a kind that handles new events and queries. For a kind that is not active yet it
// returns the oldest version and false.
func (c *Catalog) Active(kind *Definition) (*Definition, bool) {
	version := c.ActiveVersion(kind)
	return kind.AtLeast(version), version != 0
}

// ActiveVersion returns the number of the active version, which this binary may lack, or 0 if there is none.
func (c *Catalog) ActiveVersion(kind *Definition) uint32 {
	if c.active == nil {
		return kind.Version
	}
	return c.active(kind.Name)
}

// AtLeast returns the oldest version of the kind that is not below version, or the newest if all are below it.
func (d *Definition) AtLeast(version uint32) *Definition {
	for _, e := range d.earlier {
		if e.Version >= version {
			return e
		}
	}
	return d
}

// Versions returns every version of the kind in this binary, newest first.
func (d *Definition) Versions() []*Definition {
	all := []*Definition{d}
	for i := len(d.earlier) - 1; i >= 0; i-- {
		all = append(all, d.earlier[i])
	}
	return all
}
