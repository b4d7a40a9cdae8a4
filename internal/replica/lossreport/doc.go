// Package lossreport takes the losses of records that a broker finds to the controller, which stores them in the metadata.
//
//	I1  when Report returns nil, the loss is on disk or in the metadata, so its caller may destroy the evidence
//	I2  a loss leaves the disk only after the controller has committed it
//	I3  at most metadata.LossesMax losses wait, and one more that stands for the rest
//
// What counts as a loss is not known here.
package lossreport
