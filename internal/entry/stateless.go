package entry

// ExtensionStateless marks a numbered record of a stateless kind: the state after it is empty. It has no data.
const ExtensionStateless = 6

// seekEvery is part of the format, because all replicas must derive the same keys.
const seekEvery = 256

// Stateless reports whether the record has [ExtensionStateless].
func (rec *Record) Stateless() bool {
	_, ok := rec.Extension(ExtensionStateless)
	return ok
}

// SeekPoint reports whether the record is indexed in place of a snapshot. Without seek points, reading an old record of
// a stateless grain would walk back through all later ones.
func (rec *Record) SeekPoint() bool { return rec.Seq%seekEvery == 0 && rec.Stateless() }
