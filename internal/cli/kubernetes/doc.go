// Package kubernetes implements quire kubernetes, the entry points of the Helm chart's pods and Jobs. They decide when to
// act, and call functions of Quire's other commands. See docs/decisions/0049. It keeps the invariants of package command.
//
//	I1  only the first controller starts a cluster, and only after every other pod has said that its volume is empty
//	I2  nothing is written to a volume before the settings and the Secrets are known to be valid
//	I3  a pod first becomes ready when it is in sync and has its vote, whatever the state of the other pods
//	I4  the Job before an upgrade removes only pods that have no replica and no vote
//	I5  until their deadline, pods pass pre-stop one at a time, each on a report without the one before, unless all are stopping
//
// A pod with an empty volume sets log.dirs.lost by itself. That is safe, because the kubelet starts no container without its volume.
//
// The Job before an upgrade lowers the numbers of pods in the StatefulSets and the ConfigMap itself, so the admission policy sees no change
// when Helm applies them. If the Job is skipped, late or run twice, the worst result is a refusal. The policy covers the ConfigMap because
// kubectl apply goes on after a refusal, and a pod that read a lower number would stop being a controller. It lets dry runs pass, because
// Argo CD and Flux may make one before they start the Job.
package kubernetes
