// Package jopt parses command lines as jopt-simple does, and ends a tool as Kafka's main methods do.
//
//	I1  option names and error messages match Kafka's; the wording and layout of help are our own
package jopt
