package entry

// NextOf is [Reader.Next] for the records of one kind. It passes over the others without decoding them.
func (r *Reader) NextOf(kind string, rec *Record) (bool, error) {
	for r.next < r.Count {
		rest := r.rest
		body, err := r.body()
		if err != nil {
			return false, err
		}
		if _, own, _, ok := r.grain(body); !ok || own == kind {
			r.rest, r.next = rest, r.next-1
			break
		}
	}
	return r.Next(rec)
}
