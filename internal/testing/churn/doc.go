// Package churn tests that what comes and goes leaves no memory and no goroutine behind, on leaders and on followers.
// It is a package of its own, because it measures the whole process.
package churn
