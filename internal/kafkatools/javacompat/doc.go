// Package javacompat reproduces the Java behaviour that shows in the output of Kafka's tools: exception text, numbers,
// dates, UTF-8 decoding, Jackson's JSON errors and HashMap order.
//
//	I1  text is Java's, except that an exception has no stack frames
package javacompat
