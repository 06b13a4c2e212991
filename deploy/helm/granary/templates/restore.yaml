{{- if .Values.restore }}
{{- if include "granary.connected" . }}
{{- fail "restore is only for helm template, because later upgrades would repeat it; see docs/operations/deployment.md" }}
{{- end }}
{{- $name := include "granary.name" . }}
{{- $claim := printf "data-%s-%d" $name (int .Values.firstOrdinal) }}
# The first pod's volume, which the StatefulSet adopts by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "granary.nodeLabels" . | nindent 4 }}
spec: {{- include "granary.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels: {{- include "granary.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    {{- include "granary.jobPod" (list . "restore") | nindent 4 }}
      {{- with include "granary.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # The volume is created where this pod runs.
      affinity: {{ toJson .Values.affinity }}
      containers:
        - name: restore
          {{- include "granary.image" . | nindent 10 }}
          command:
            - granary
            - restore
            - --data-dir=/var/lib/granary/data
            {{- with (.Values.config.archive).url }}
            - {{ print "--archive=" . | quote }}
            {{- end }}
            {{- range .Values.restore }}
            - {{ quote . }}
            {{- end }}
          env: {{ toJson .Values.env }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/granary}
            - {name: tmp, mountPath: /tmp}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ $claim }}}}
        - {name: tmp, emptyDir: {}}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
