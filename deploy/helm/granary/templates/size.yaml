{{- if and (include "granary.sizedByJob" .) (include "granary.rbac" .) }}
{{- $name := include "granary.name" . }}
{{- $to := int (include "granary.replicas" .) }}
{{- /* Without spec.replicas, a set starts with one pod. It still has one if the installation's job has failed. */}}
{{- $from := 1 }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if ne (int .spec.replicas) $to }}{{ $from = int .spec.replicas }}{{ end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-size
  labels: {{- include "granary.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-size
  labels: {{- include "granary.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ quote $name }}]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-size
  labels: {{- include "granary.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-size}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-size, namespace: {{ quote .Release.Namespace }}}
---
# Applies the value replicas. It is no hook, because with --wait those run only after the pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-size-{{ .Release.Revision }}
  labels: {{- include "granary.labels" . | nindent 4 }}
spec:
  template:
    {{- include "granary.jobPod" (list . "size") | nindent 4 }}
      serviceAccountName: {{ $name }}-size
      containers:
        - name: size
          {{- include "granary.container" (list . "size") | nindent 10 }}
          resources: {{ include "granary.jobResources" . }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            {{- /* The subresource scale omits a count of 0. */}}
            - {name: FROM, value: {{ $from | default "null" | quote }}}
            - {name: TO, value: {{ quote $to }}}
          volumeMounts:
            - {name: kubernetes, mountPath: /etc/granary/kubernetes, readOnly: true}
      volumes: {{- include "granary.kubernetesVolume" . | nindent 8 }}
{{- end }}
