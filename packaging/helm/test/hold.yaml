# Keeps the scheduler from placing the pods that the annotation "held" of NAMESPACE names. They get no address, as if their machine were down.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: NAMESPACE-hold}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NAMESPACE}}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/binding]}
  validations:
    - expression: "!(request.name in namespaceObject.metadata.annotations.held.split(','))"
      message: the test holds this pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: NAMESPACE-hold}
spec: {policyName: NAMESPACE-hold, validationActions: [Deny]}
