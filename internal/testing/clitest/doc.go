// Package clitest holds the fakes that the tests of several commands share.
//
//	I1  only tests import it
//	I2  a test that imports it does not see the profiles or the cluster of the person who runs it
package clitest
