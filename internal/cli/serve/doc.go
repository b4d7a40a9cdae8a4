// Package serve implements quire serve, dev, container and config. It keeps the invariants of package command.
package serve
