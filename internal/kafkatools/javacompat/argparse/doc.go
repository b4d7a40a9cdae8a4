// Package argparse parses command lines as argparse4j does.
//
//	I1  option names and error messages match Kafka's; the wording and layout of help are our own
package argparse
