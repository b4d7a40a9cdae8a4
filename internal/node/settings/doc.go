// Package settings parses the broker settings that package node acts on into typed structs. A field's tags say how:
//
//	key:"K"       the setting. A pointer is nil if it is null. A time.Duration is in milliseconds, or in seconds if K ends so
//	read:"raw"    the text in server.properties, or "". It is the only way to read a secret
//	read:"ifset"  zero unless server.properties has K. Quire's default is then shorter than Kafka's
//	read:"tuned"  zero if K has its default value, which Kafka's sample files spell out
//
// It holds that:
//
//	I1  every field names a row of config.Broker of a matching type, and package node reads it
//	I2  a parsed value never changes. A change of dynamic configs gives a new Dynamic
//
// Validation is not known here: package config does it.
package settings
