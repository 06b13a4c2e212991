{{- if .Values.drain.enabled }}
{{- $name := include "granary.name" . }}
{{- $timeout := int (.Values.drain.jobTimeoutSeconds | default 240) }}
# A stopping node waits for the same condition, but only this job can keep an upgrade from starting.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-drain
  labels: {{- include "granary.labels" . | nindent 4 }}
  annotations:
    # A rollback has no such job, because it is often what a degraded cluster needs.
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [3]}}]
  # For a pod that does not start. Otherwise the script gives up first, and names the cause.
  activeDeadlineSeconds: {{ add $timeout 45 }}
  template:
    {{- include "granary.jobPod" (list . "drain") | nindent 4 }}
      {{- /* The hook runs before the upgrade that would create an account. */}}
      {{- with and (not (.Values.serviceAccount).create) (.Values.serviceAccount).name }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: drain
          {{- include "granary.container" (list . "drain") | nindent 10 }}
          resources: {{ include "granary.jobResources" . }}
          env:
            - {name: TIMEOUT, value: {{ quote $timeout }}}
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
