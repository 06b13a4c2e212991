apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "granary.name" . | quote }}
  labels: {{- include "granary.labels" . | nindent 4 }}
data:
  granary.yaml: |
    {{- include "granary.config" . | nindent 4 }}
