package serde

import (
	"bytes"
	"encoding/json"
	"math/big"
	"strconv"
)

// A comparison says how a JSON text differs from the one that it was made from, apart from its spelling and the order of members.
type comparison struct {
	edited bool
	// rounded is a number that has only passed through a 64-bit float, which many tools do to every number.
	rounded string
}

func (c comparison) same() bool { return !c.edited }

func compareJSON(original, other []byte) (c comparison) {
	if bytes.Equal(original, other) {
		return c
	}
	var values [2]any
	for i, text := range [][]byte{original, other} {
		d := json.NewDecoder(bytes.NewReader(text))
		if d.UseNumber(); d.Decode(&values[i]) != nil {
			return comparison{edited: true}
		}
	}
	c.add(values[0], values[1])
	return c
}

func (c *comparison) add(original, other any) {
	switch original := original.(type) {
	case map[string]any:
		members, isObject := other.(map[string]any)
		c.edited = c.edited || !isObject || len(members) != len(original)
		for name, value := range original {
			member, found := members[name]
			c.edited = c.edited || !found
			c.add(value, member)
		}
	case []any:
		items, isArray := other.([]any)
		c.edited = c.edited || !isArray || len(items) != len(original)
		for i := range min(len(original), len(items)) {
			c.add(original[i], items[i])
		}
	case json.Number:
		number, isNumber := other.(json.Number)
		switch {
		case isNumber && sameNumber(string(original), string(number)):
		case isNumber && sameNumber(throughFloat(original), string(number)):
			c.rounded = string(original)
		default:
			c.edited = true
		}
	default:
		c.edited = c.edited || original != other
	}
}

// throughFloat returns what a tool that calculates with 64-bit floats prints for a number.
func throughFloat(n json.Number) string {
	f, err := n.Float64()
	if err != nil {
		return string(n)
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

func sameNumber(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if errX != nil || errY != nil || x != y {
		return false
	}
	if x == 0 { // its exponent may be too large to calculate with
		return true
	}
	exactX, okX := new(big.Rat).SetString(a)
	exactY, okY := new(big.Rat).SetString(b)
	return okX && okY && exactX.Cmp(exactY) == 0
}
