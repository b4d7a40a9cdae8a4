package jsonschema

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
)

// words explain a kind of finding. {at}, {name}, {written} and {read} stand for the finding's fields, and {writer} and {reader} for the
// two schemas. A remedy changes the new schema, so it depends on whether that is the reader or the writer.
type words struct{ problem, ifNewReads, ifNewWrites string }

const closingRemedy = `. To add properties, the earlier schema must have "additionalProperties": false at {read}. ` +
	`If it is too late for that, and no record has other properties, set the subject's compatibilityPolicy to LENIENT`

var (
	typeDiffers = &words{
		"{at} is {written} in {writer}, but {read} in {reader}",
		"keep it {written}, or allow both with anyOf", "keep it {read}",
	}
	keywordAdded = &words{
		"{at} has {name} {read} in {reader}, but not in {writer}",
		"remove {name}", "keep {name} {read}",
	}
	boundDiffers = &words{
		"{at} has {name} {read} in {reader}, which is stricter than {written} in {writer}",
		"set {name} to {written}, or remove it", "keep {name} {read}, or make it stricter",
	}
	keywordDiffers = &words{
		"{at} has {name} {written} in {writer}, but {read} in {reader}",
		"keep {name} {written}", "keep {name} {read}",
	}
	valueMissing = &words{
		"{at} may be {written} in {writer}, but the enum of {reader} lacks that value",
		"keep {written} in the enum", "remove {written} from the enum",
	}
	negationDiffers = &words{
		`"not" at {at} may exclude more values in {reader} than in {writer}`,
		`keep the schema under "not", or make it stricter`, `keep the schema under "not", or make it wider`,
	}
	becomesRequired = &words{
		"{reader} requires {at} and gives it no default, but {writer} does not require it",
		`take it out of "required", or give it a default that is not null and not beside a $ref`, `keep it in "properties" and "required"`,
	}
	addedToOpenObject = &words{
		"{reader} restricts the property {at}, but {writer} is open and does not list it, so its records may have any value there",
		"leave the property out, or give it the schema {}" + closingRemedy, "keep the property as the earlier schema has it",
	}
	requiredInOpenObject = &words{
		"{reader} requires the property {at}, but {writer} is open and does not list it, so its records may lack it or have any value",
		"leave the property out, or make it optional with the schema {}" + closingRemedy,
		`keep the property as the earlier schema has it, and in "required"`,
	}
	propertyNotAllowed = &words{
		"{writer} has the property {at}, but {reader} neither lists it nor is open",
		"keep the property; it may be optional",
		"leave the property out; an earlier schema that is not open reads no new properties",
	}
	notCoveredByReader = &words{
		"only {writer} lists {at}, and what {reader} allows for unlisted properties or items does not cover it",
		"keep it as the earlier schema has it", "leave it out, or give it the schema that the earlier one has for unlisted ones",
	}
	notCoveredByWriter = &words{
		"only {reader} lists {at}, and does not accept all that {writer} allows for unlisted properties or items",
		"leave it out, or give it the schema that the earlier one has for unlisted ones", "keep it as the earlier schema has it",
	}
	othersForbidden = &words{
		"at {at}, {reader} forbids {name}, but {writer} allows them",
		"allow them as the earlier schema does. If no record has any, register this change once with the compatibility level NONE",
		"forbid them as the earlier schema does",
	}
	othersRestricted = &words{
		"at {at}, {reader} has a schema for {name}, but {writer} allows any value in them",
		"remove that schema", "keep that schema",
	}
	dependencyAdded = &words{
		"{reader} requires {read} wherever {at} is present, but {writer} does not",
		"remove that dependency", "keep that dependency",
	}
	dependentSchemaAdded = &words{
		"{reader} has a schema that applies wherever {at} is present, but {writer} has none",
		"remove that dependency", "keep that dependency",
	}
	itemsRestricted = &words{
		"{reader} has one schema for all items of {at}, but {writer} has none",
		`keep "items" as the earlier schema has it`, `keep "items" as the earlier schema has it`,
	}
	itemNotAllowed = &words{
		"{writer} has the item {at}, but the tuple of {reader} ends before it and allows no more",
		"keep the item", "leave the item out",
	}
	addedToOpenTuple = &words{
		"{reader} restricts the item {at}, but the tuple of {writer} ends before it and allows any more",
		"leave the item out, or give it the schema {}", "keep the item",
	}
	combinationDiffers = &words{
		"{at} is {written} in {writer}, but {read} in {reader}",
		"keep it {written}, written as in the earlier schema", "keep it {read}, written as in the earlier schema",
	}
	conditionAdded = &words{
		"{at} must also be {read} in {reader}, and {writer} has no condition of its own to match that",
		"remove that condition", "keep that condition",
	}
	alternativeMissing = &words{
		"{at} may be {written} in {writer}, and {reader} has no alternative of its own to match that",
		"keep that alternative", "remove that alternative",
	}
)

// explain keeps the finding's code, but describes its innermost cause, since that is what the user changed.
func (f finding) explain(d schema.Direction) schema.Incompatibility {
	code := f.code
	for f.cause != nil {
		f = *f.cause
	}
	writer, reader, remedy := "the earlier schema", "the new schema", f.words.ifNewReads
	if d == schema.Forward {
		writer, reader, remedy = reader, writer, f.words.ifNewWrites
	}
	fill := strings.NewReplacer(
		"{at}", f.at.String(), "{name}", f.name, "{written}", describe(f.written), "{read}", describe(f.read),
		"{writer}", writer, "{reader}", reader,
	)
	return schema.Incompatibility{Code: code, Path: f.at.String(), Problem: fill.Replace(f.words.problem), Remedy: fill.Replace(remedy)}
}

func describe(v any) string {
	switch v := v.(type) {
	case float64:
		return strconv.FormatFloat(v, 'g', 16, 64)
	case *node:
		return v.followed().describe(true)
	}
	return shortened(fmt.Sprint(v))
}

// describe returns a noun for what a node allows.
func (n *node) describe(withParts bool) string {
	switch {
	case n.isInteger:
		return "an integer"
	case n.kind == constant:
		return "the constant " + describe(n.keywords.Get("const"))
	case n.isCombination() && withParts && len(n.parts) > 0:
		const partsMax = 6
		var parts []string
		for _, part := range n.parts[:min(len(n.parts), partsMax)] {
			parts = append(parts, part.followed().describe(false))
		}
		if len(n.parts) > partsMax {
			parts = append(parts, "...")
		}
		if n.isImplied {
			return strings.Join(parts, " and ")
		}
		if n.keywords == nil { // a list of types
			return strings.Join(parts, " or ")
		}
		return nouns[n.kind] + " (" + strings.Join(parts, ", ") + ")"
	case n.isImplied:
		return "a schema with several conditions"
	}
	return nouns[n.kind]
}

var nouns = map[kind]string{
	anything: "any value", nothing: "forbidden", null: "null", boolean: "a boolean", number: "a number", text: "a string",
	array: "an array", object: "an object", enum: "an enum", allOf: "an allOf", anyOf: "an anyOf", oneOf: "a oneOf",
	negation: `a "not"`, conditional: `an "if"`, reference: "a $ref to another $ref",
}
