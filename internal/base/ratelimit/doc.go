// Package ratelimit paces background I/O by a setting that can change at any time.
//
//	I1  all callers of a Limiter share its rate
//	I2  a new rate also applies to callers that are already waiting
package ratelimit
