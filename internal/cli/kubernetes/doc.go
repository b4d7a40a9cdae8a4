// Package kubernetes implements quire kubernetes, the entry points of the Helm chart's pods and Jobs. They decide when to
// act, and call functions of Quire's other commands. See docs/decisions/0049. It keeps the invariants of package command.
//
//	I1  only the first controller starts a cluster, and only after every other pod has said that its volume is empty
//	I2  nothing is written to a volume before the settings and the Secrets are known to be valid
//	I3  a pod first becomes ready when it is in sync, has its vote, and the next pod of a rolling update can stop
//	I4  the Job before an upgrade succeeds only if the pods that the upgrade removes have no replica and no vote
package kubernetes
