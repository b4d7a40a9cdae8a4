// Package users implements quire user. It keeps the invariants of package command.
package users
