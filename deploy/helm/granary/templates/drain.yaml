{{- if .Values.drain.enabled }}
{{- $name := include "granary.name" . }}
# A stopping node waits for the same condition, but only this job can keep an upgrade from starting.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-drain
  labels: {{- include "granary.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: {{ int .Values.drain.timeoutSeconds }}
  template:
    metadata:
      labels:
        {{- include "granary.labels" . | nindent 8 }}
        app.kubernetes.io/component: drain
        {{- include "granary.extraLabels" .Values.drain.podLabels | indent 8 }}
      annotations: {{ toJson (.Values.drain.podAnnotations | default dict) }}
    spec:
      {{- include "granary.pod" . | nindent 6 }}
      {{- /* The hook runs before the upgrade that would create an account. */}}
      {{- with and (not (.Values.serviceAccount).create) (.Values.serviceAccount).name }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: drain
          {{- include "granary.container" (list . "drain") | nindent 10 }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 128Mi}
          env:
            - {name: SEEDS, value: {{ include "granary.seeds" (list . 7080) | quote }}}
      {{- if .Values.tls.enabled }}
          volumeMounts:
            - {name: certs, mountPath: /etc/granary/certs, readOnly: true}
      volumes:
        - name: certs
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: {name: {{ .Values.tls.secret | default (print $name "-tls") | quote }}}
      {{- end }}
{{- end }}
