// Package schema is what a schema registry needs from a schema language: to parse a schema, to print it in a stable form, and to
// tell whether one version can read the data of another. The packages avroschema, protoschema and jsonschema implement it.
//
//	I1  two texts have the same Canonical form if, and only if, Confluent's registry gives them the same id. It is the text that
//	    Confluent's registry stores, so that either registry finds the schemas of the other
//	I2  Canonical and Normalized are stable: parsing the result and printing it again changes nothing
//	I3  parsing and comparing take bounded time and memory, whatever the texts are
//	I4  no schema makes the packages open a file or an address
//	I5  every Incompatibility names a place, says what breaks there, and says what would make the change compatible
package schema

import "errors"

// A Source is the text of a schema that another refers to, and the name by which it does so.
type Source struct{ Name, Text string }

// A Parser parses a schema. The references are all that it needs, directly or not, and each follows those that it needs itself.
// A Parser accepts every schema that a registry may have stored. Validate has the further checks for a new one.
type Parser func(text string, references []Source) (Schema, error)

// A Schema is a parsed schema. It is immutable.
type Schema interface {
	// Validate returns why the schema cannot be registered, or nil.
	Validate() error
	// FieldNames lists the fields at the top of the schema, which its metadata may reserve.
	FieldNames() []string
	// RecordNames lists the names after which a serializer may name the schema's subject.
	RecordNames() []string
	// Canonical returns the text that a registry stores and compares.
	Canonical() string
	// Normalized returns the text that a registry stores and compares for a request with normalize=true.
	Normalized() (string, error)
	// Formatted returns the text for a request's format parameter, such as "serialized". An unknown format gives Canonical.
	Formatted(format string) (string, error)
	// Compare lists what breaks if this schema follows an earlier one of the same language. Its only error is ErrTooCostly.
	Compare(earlier Schema, d Direction, b *Budget) ([]Incompatibility, error)
}

// A Direction says which of two versions reads the data of the other.
type Direction int

const (
	// Backward means that a reader with the new schema reads data that was written with the earlier one.
	Backward Direction = iota
	// Forward means that a reader with the earlier schema reads data that is written with the new one.
	Forward
)

// An Incompatibility is one reason why a reader cannot read a writer's data.
type Incompatibility struct {
	// Code is the errorType that Confluent's registry gives this kind, such as READER_FIELD_MISSING_DEFAULT_VALUE.
	Code string
	// Path is the place in the user's terms, such as "Order.address.zip".
	Path string
	// Problem is a clause that names the place, such as "the new field Order.note has no default". It calls the two schemas
	// "the new schema" and "the earlier schema".
	Problem string
	// Remedy is a change to the new schema, in the imperative, such as "give the field a default".
	Remedy string
}

// ErrTooCostly says that a comparison used up its Budget. The schemas may or may not be compatible.
var ErrTooCostly = errors.New("the schemas are too costly to compare")

// A Budget bounds the work of all comparisons of one request. It counts steps and not time, so that a verdict does not depend on
// the machine's load. A step is at most about a microsecond of work. A Budget is not safe for concurrent use.
type Budget struct{ left int }

// NewBudget returns a Budget of so many steps.
func NewBudget(steps int) *Budget { return &Budget{steps} }

// Spend takes steps from the Budget, and returns ErrTooCostly if there were not enough. keeps I3
func (b *Budget) Spend(steps int) error {
	if steps > b.left {
		b.left = 0
		return ErrTooCostly
	}
	b.left -= steps
	return nil
}
