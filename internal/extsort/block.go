package extsort

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
)

// A run is a sequence of S2 blocks, each after its size. A merge holds one block of each run, so they are small.
const blockBytes, sizeBytes = 16 << 10, 2

type blockWriter struct {
	out               io.Writer
	compressed, frame []byte
}

func (w *blockWriter) Write(p []byte) (n int, _ error) {
	for block := range slices.Chunk(p, blockBytes) {
		w.compressed = s2.Encode(w.compressed[:cap(w.compressed)], block)
		w.frame = append(binary.BigEndian.AppendUint16(w.frame[:0], uint16(len(w.compressed))), w.compressed...)
		_, err := w.out.Write(w.frame)
		if err != nil {
			return n, err
		}
		n += len(block)
	}
	return n, nil
}

type blockReader struct {
	in io.Reader
	// compressed is a buffer that the runs of a merge share.
	compressed *[]byte
	block      []byte
	unread     bytes.Reader
}

func (r *blockReader) Read(p []byte) (int, error) {
	err := r.fill()
	if err != nil {
		return 0, err
	}
	return r.unread.Read(p)
}

func (r *blockReader) ReadByte() (byte, error) {
	err := r.fill()
	if err != nil {
		return 0, err
	}
	return r.unread.ReadByte()
}

func (r *blockReader) fill() error {
	if r.unread.Len() > 0 {
		return nil
	}
	data, err := r.next(sizeBytes)
	if err == nil {
		data, err = r.next(int(binary.BigEndian.Uint16(data)))
	}
	if err != nil {
		return err
	}
	r.block, err = s2.Decode(r.block[:cap(r.block)], data)
	r.unread.Reset(r.block)
	return err
}

func (r *blockReader) next(n int) ([]byte, error) {
	*r.compressed = slices.Grow((*r.compressed)[:0], n)[:n]
	_, err := io.ReadFull(r.in, *r.compressed)
	return *r.compressed, err
}
