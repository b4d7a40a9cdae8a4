// Package apply has quire apply and quire export. The packages declared and plan do the work.
package apply
