// Package clitest holds the fakes that the tests of several commands share.
//
//	I1  only tests import it
package clitest
