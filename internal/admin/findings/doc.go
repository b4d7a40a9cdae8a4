// Package findings decides what needs an operator's attention. The console, `quire doctor` and /metrics all report its results.
//
//	I1  a finding names its cause and its fix
//	I2  the rules read no clock and change nothing
//	I3  a broker reports one finding per kind, topic and group, however many partitions are affected
//
// A Cache runs one goroutine, which a request starts and which ends when it has checked the logs and groups.
package findings
