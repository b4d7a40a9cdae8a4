package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"
)

// A null or an empty record takes no bytes, so the length of a payload does not bound its values.
const (
	avroValuesFree    = 10_000
	avroValuesPerByte = 16
	avroDepthMax      = 1000
)

type avroValidator struct{ root *avroType }

func (v avroValidator) Validate(payload []byte) error {
	if v.root.Kind == "bytes" { // written without its length
		return nil
	}
	w := avroWalk{data: payload, valuesLeft: avroValuesFree + avroValuesPerByte*len(payload)}
	if err := w.value(v.root, 0); err != nil {
		return summarized(err)
	}
	if w.at < len(payload) {
		return fmt.Errorf("%d bytes are left after the value", len(payload)-w.at)
	}
	return nil
}

// An avroWalk steps over the values of one payload. Like Java's generic serializer, it ignores logical types.
type avroWalk struct {
	data       []byte
	at         int
	valuesLeft int
}

func (w *avroWalk) value(t *avroType, depth int) (err error) {
	if w.valuesLeft--; w.valuesLeft < 0 {
		return errors.New("the data has too many empty values to be checked")
	}
	if depth > avroDepthMax {
		return errDeepValue
	}
	switch t.Kind {
	case "boolean":
		if err = w.skip(1); err == nil && w.data[w.at-1] > 1 {
			err = errors.New("the boolean is neither 0 nor 1")
		}
	case "int":
		_, err = w.int()
	case "long":
		_, err = w.long()
	case "float":
		return w.skip(4)
	case "double":
		return w.skip(8)
	case "fixed":
		return w.skip(int64(t.Size))
	case "bytes":
		_, err = w.bytes()
	case "string":
		return w.text()
	case "enum":
		_, err = w.index(len(t.Symbols), "the enum has no symbol")
	case "union":
		i, err := w.index(len(t.branches), "the union has no branch")
		if err != nil {
			return err
		}
		return w.value(t.branches[i], depth+1)
	case "array", "map":
		return w.eachItem(func() error { return w.item(t, depth) })
	case "record":
		for i := range t.fields {
			if err := w.value(t.fields[i].typ, depth+1); err != nil {
				return inField(t.fields[i].name, err)
			}
		}
	}
	return err
}

func (w *avroWalk) long() (int64, error) {
	v, n := binary.Varint(w.data[w.at:])
	if n <= 0 {
		return 0, errBadNumber
	}
	w.at += n
	return v, nil
}

func (w *avroWalk) int() (int64, error) {
	v, n := binary.Varint(w.data[w.at:])
	if n <= 0 || n > binary.MaxVarintLen32 || v != int64(int32(v)) {
		return 0, errBadNumber
	}
	w.at += n
	return v, nil
}

func (w *avroWalk) index(count int, problem string) (int64, error) {
	i, err := w.int()
	if err == nil && (i < 0 || i >= int64(count)) {
		err = fmt.Errorf("%s %d", problem, i)
	}
	return i, err
}

func (w *avroWalk) skip(n int64) error {
	if n > int64(len(w.data)-w.at) {
		return errCutShort
	}
	w.at += int(n)
	return nil
}

func (w *avroWalk) bytes() ([]byte, error) {
	n, err := w.int()
	if err != nil {
		return nil, err
	}
	if n < 0 {
		return nil, errors.New("the length is negative")
	}
	start := w.at
	err = w.skip(n)
	return w.data[start:w.at], err
}

func (w *avroWalk) text() error {
	b, err := w.bytes()
	if err == nil && !utf8.Valid(b) {
		return errNotUTF8
	}
	return err
}

// eachItem reads an array or a map. A negative count is followed by the block's size, by which a reader may skip it.
func (w *avroWalk) eachItem(read func() error) error {
	for position := 0; ; {
		var size int64
		count, err := w.int()
		if count < 0 {
			size, err = w.long()
		}
		if err != nil || count == 0 {
			return err
		}
		start := w.at
		for range max(count, -count) {
			if err := read(); err != nil {
				return inField(strconv.Itoa(position), err)
			}
			position++
		}
		if count < 0 && size != int64(w.at-start) {
			return errors.New("a block has another size than it declares")
		}
	}
}

func (w *avroWalk) item(of *avroType, depth int) error {
	if of.Kind == "map" {
		if err := w.text(); err != nil {
			return err
		}
	}
	return w.value(of.item, depth+1)
}
