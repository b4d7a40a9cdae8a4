// Package records implements the commands for records: quire produce, quire consume, quire copy and quire topic trim.
// It keeps the invariants of package command.
package records
