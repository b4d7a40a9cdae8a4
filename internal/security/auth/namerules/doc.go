// Package namerules maps certificate subjects and Kerberos principals to user names, by ssl.principal.mapping.rules and
// sasl.kerberos.principal.to.local.rules.
//
//	I1  a name maps to the same user as in Kafka, so that existing ACLs keep their meaning
//	I2  a name that no rule matches is an error
//
// Patterns run on a backtracking engine, because Java's lookaround is common in rules. They see only authenticated names.
package namerules
