// Package deadline gives a command one limit on its waiting. Unlike that of context.WithTimeout, the limit stands still while a person
// answers a question, and a command that runs for long starts it again whenever it has made progress.
//
//	I1  a context that has ended stays ended
//	I2  without Start, Renew and Suspend do nothing, and Left knows only the context's own deadline
package deadline
