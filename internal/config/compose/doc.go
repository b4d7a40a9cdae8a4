// Package compose rewrites a Docker Compose file for Quire's image.
//
//	I1. Only the lines of brokers, their volumes and ZooKeeper change. All others are printed as they were read, comments included.
//	I2. The output is parsed again, and is returned only if every other service means what it meant before.
//	I3. The controller listener is at least as protected as the listener between the brokers.
//	I4. Converting the output again changes nothing.
package compose
