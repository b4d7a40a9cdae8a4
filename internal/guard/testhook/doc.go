// Package testhook connects the public package quiretest to internal/testing/guardtest, which sets the hooks when it is imported.
//
//	I1  the hooks do nothing in a user's tests, which cannot import guardtest
package testhook
