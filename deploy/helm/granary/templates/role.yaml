{{- if include "granary.rbac" . }}
{{- $name := include "granary.name" . }}
# A stopping node reads its StatefulSet, to tell a scale-in from a restart.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-scale
  labels: {{- include "granary.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-scale
  labels: {{- include "granary.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-scale}
subjects:
  - kind: ServiceAccount
    name: {{ include "granary.serviceAccount" . | default "default" | quote }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
