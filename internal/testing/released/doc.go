// Package released tests that the data which each release wrote still opens. The samples are in testdata/released.
package released
