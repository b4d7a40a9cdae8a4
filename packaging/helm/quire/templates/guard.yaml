{{- if and .Values.scaling.guard (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- range include "quire.sets" . | fromJson }}
{{- $name := printf "quire.%s.%s" $.Release.Namespace .name }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "quire.labels" $ | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote $.Release.Namespace }}}
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets, statefulsets/scale], resourceNames: [{{ quote .name }}]}
  validations:
    # Helm changes the annotation together with the number. A Scale has no annotations, and leaves out a zero.
    - expression: >-
        !has(object.spec) || !has(object.spec.replicas) || object.spec.replicas == 0 ||
        string(object.spec.replicas) == (object.kind == 'Scale' ? '{{ .replicas }}' : object.metadata.annotations['quire/replicas'])
      message: Scale Quire with helm upgrade, which first moves the data off the pods that it removes.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "quire.labels" $ | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
{{- end }}
