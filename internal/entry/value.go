package entry

// ExtensionValue holds the value that a turn computed from other grains, in wire form.
const ExtensionValue = 10

// Value returns the data of [ExtensionValue]. It is nil only if the record has none.
func (rec *Record) Value() []byte {
	data, ok := rec.Extension(ExtensionValue)
	if ok && data == nil {
		return []byte{}
	}
	return data
}
