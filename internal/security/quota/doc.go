// Package quota measures clients against the quotas in the metadata image and computes Kafka's throttle times.
//
//	I1  a client that no quota applies to costs no lock and no memory
//	I2  the most specific entity that has a value for a quota decides, in Kafka's order
//	I3  the number of measured clients and the length of their names are bounded
//
// Callers supply the time and do the waiting. A nil Manager has no quotas.
package quota
