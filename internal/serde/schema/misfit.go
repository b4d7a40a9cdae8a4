package schema

import "errors"

// A Misfit says why a record does not fit its schema. Its Error may quote the record, so it is only for the record's producer.
type Misfit struct {
	Cause error
	// Summary has only words of the schema and of this program.
	Summary string
}

func (m *Misfit) Error() string { return m.Cause.Error() }

func (m *Misfit) Unwrap() error { return m.Cause }

// Summary returns what anybody may be told about an error of a check. It is empty unless the error is a Misfit, since any other may quote
// the record.
func Summary(err error) string {
	if m, ok := errors.AsType[*Misfit](err); ok {
		return m.Summary
	}
	return ""
}
