package jsonschema

import (
	"slices"
	"strings"
)

// A place is a path, kept as a list from its last step so that a step costs the same at any depth. nil is the root.
type place struct {
	parent *place
	step   string
}

const rootName = "the root"

func (p *place) then(step string) *place { return &place{p, shortened(step)} }

func (p *place) property(name string) *place { return p.then("." + shortened(name)) }

// String leaves out the middle of a very long path.
func (p *place) String() string {
	const stepsAtEachEnd = 12
	if p == nil {
		return rootName
	}
	var steps []string
	for ; p != nil; p = p.parent {
		steps = append(steps, p.step)
	}
	slices.Reverse(steps)
	if len(steps) > 2*stepsAtEachEnd {
		steps = slices.Replace(steps, stepsAtEachEnd, len(steps)-stepsAtEachEnd, " ... ")
	}
	return strings.TrimPrefix(strings.Join(steps, ""), ".")
}

// shortened cuts a user's text to a length that suits a message.
func shortened(s string) string {
	const bytesMax = 120
	if len(s) <= bytesMax {
		return s
	}
	return strings.ToValidUTF8(s[:bytesMax-3], "") + "..."
}
