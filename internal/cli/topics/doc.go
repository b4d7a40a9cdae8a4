// Package topics implements quire topic and quire cluster config. It keeps the invariants of package command.
package topics
