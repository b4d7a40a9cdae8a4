package protoschema

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
)

// This file words what a comparison finds. The new schema is the reader's if the direction is backward, and else the writer's.

func (c *comparison) add(code, path, problem, remedy string) {
	const bytesPerStep = 100
	if c.spend(findingSteps + len(problem)/bytesPerStep) {
		c.found = append(c.found, schema.Incompatibility{Code: code, Path: path, Problem: problem, Remedy: remedy})
	}
}

// ifBackward chooses by the direction.
func ifBackward[T any](c *comparison, backward, forward T) T {
	if c.direction == schema.Backward {
		return backward
	}
	return forward
}

func (c *comparison) readerName() string {
	return ifBackward(c, "the new schema", "the earlier schema")
}

func (c *comparison) writerName() string {
	return ifBackward(c, "the earlier schema", "the new schema")
}

func (s side) path(member string) string { return s.scope.localName() + "." + member }

func (c *comparison) packageChanged() {
	earlier, next := ifBackward(c, c.writer, c.reader).pkg, ifBackward(c, c.reader, c.writer).pkg
	remedy := "keep the package " + earlier
	if earlier == "" {
		remedy = "remove the package statement"
	}
	earlier, next = cmp.Or(earlier, "none"), cmp.Or(next, "none")
	c.add("PACKAGE_CHANGED", "package", fmt.Sprintf("the package changed from %s to %s, which renames all types", earlier, next), remedy)
}

func (c *comparison) messageRemoved(w side) {
	path := w.scope.localName()
	c.add("MESSAGE_REMOVED", path,
		fmt.Sprintf("%s lacks the message %s, so it cannot read a record of that type", c.readerName(), path),
		ifBackward(c, "keep the message under its name, even if it is unused", "declare the message in another schema, and refer to that"))
}

func (c *comparison) requiredFieldRemoved(w side, f *field) {
	c.add("REQUIRED_FIELD_REMOVED", w.path(f.name),
		fmt.Sprintf("%s requires the field %s (number %d), which %s lacks", c.writerName(), w.path(f.name), f.number, c.readerName()),
		ifBackward(c, "keep the field", "make the field optional"))
}

func (c *comparison) requiredFieldAdded(r side, f *field) {
	c.add("REQUIRED_FIELD_ADDED", r.path(f.name),
		fmt.Sprintf("%s requires the field %s (number %d), which data of %s may lack",
			c.readerName(), r.path(f.name), f.number, c.writerName()),
		ifBackward(c, "make the field optional", "keep the field as a required one"))
}

func (c *comparison) movedToOneof(code string, r side, o *oneof, moved, other *field) {
	c.add(code, r.path(o.name),
		fmt.Sprintf("data of %s can have both %s and %s, but %s has them in the oneof %s, and would lose one",
			c.writerName(), r.path(moved.name), r.path(other.name), c.readerName(), o.name),
		ifBackward(c, "leave the earlier fields outside of the oneof, and give its members new numbers",
			"keep the fields in the oneof "+o.name))
}

func (c *comparison) oneofFieldRemoved(w side, o *oneof, f *field) {
	c.add("ONEOF_FIELD_REMOVED", w.path(f.name),
		fmt.Sprintf("the oneof %s of %s lacks the field %s (number %d), so it looks unset when %s sets that field",
			w.path(o.name), c.readerName(), f.name, f.number, c.writerName()),
		ifBackward(c, "keep the field in the oneof, and mark it as deprecated", "put the field outside of the oneof"))
}

// change returns the earlier and the new field of a pair, and the path of the new one.
func (c *comparison) change(p fieldPair) (earlier, next *field, path string) {
	earlier, next = ifBackward(c, p.written, p.read), ifBackward(c, p.read, p.written)
	return earlier, next, ifBackward(c, p.r, p.w).path(next.name)
}

func (c *comparison) typeChanged(code string, p fieldPair) {
	earlier, next, path := c.change(p)
	from, to := earlier.typeText(), next.typeText()
	change := fmt.Sprintf("changed its type from %s to %s", from, to)
	if from == to {
		change = fmt.Sprintf("has the type %s, which now stands for another type", strings.TrimPrefix(to, "."))
	}
	c.add(code, path, fmt.Sprintf("the field %s (number %d) %s, so %s cannot read its values", path, next.number, change, c.readerName()),
		"keep the field's type, and add a field with a new number for the new type")
}

func (c *comparison) importedTypeChanged(p fieldPair) {
	_, next, path := c.change(p)
	c.add("FIELD_NAMED_TYPE_CHANGED", path,
		fmt.Sprintf("the field %s (number %d) has the type %s, whose two versions are incompatible", path, next.number, next.typeText()),
		"refer to a version of the type that is compatible with the earlier one, or give the field a new number")
}

func (c *comparison) labelChanged(p fieldPair) {
	earlier, next, path := c.change(p)
	c.add("FIELD_NUMERIC_LABEL_CHANGED", path,
		fmt.Sprintf("the numeric field %s (number %d) changed from %s to %s, so %s may not read its values",
			path, next.number, earlier.label, next.label, c.readerName()),
		fmt.Sprintf("keep the field %s, and add a field with a new number", earlier.label))
}
