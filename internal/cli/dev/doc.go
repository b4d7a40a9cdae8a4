// Package dev is `quire dev`: temporary nodes for a person or for a test in any language, and the faults that a test injects into them.
// The packages under testkits start it with --json, and call its control routes.
//
//	I1  the control routes exist only here, on loopback also when containers are served, and each request needs the token of this run
//	I2  with --json, standard output gets one line, once all nodes serve and all topics exist; the command then ends with its parent
//	I3  no directory stays behind: the command removes its own, and those of runs that were killed
//	I4  an unknown setting, topic config, API, error or field is refused before anything changes
package dev
