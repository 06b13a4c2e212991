{{/* Kubernetes derives a label of at most 63 characters from a StatefulSet's name and an 11-character suffix. */}}
{{- define "granary.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) -}}
{{- fail "the release name must start with a letter and have at most 52 lowercase letters, digits or hyphens" -}}
{{- end -}}
{{- .Release.Name -}}
{{- end }}

{{- define "granary.labels" -}}
app.kubernetes.io/name: granary
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "granary.nodeLabels" -}}
{{ include "granary.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "granary.domain" -}}
{{ include "granary.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The addresses of the pods that no scale-in removes, separated by commas. Takes the root context and a port. */}}
{{- define "granary.seeds" -}}
{{- $root := first . -}}
{{- range until (int $root.Values.replicationFactor) -}}
{{ if . }},{{ end }}{{ include "granary.name" $root }}-{{ add . (int $root.Values.firstOrdinal) }}.{{ include "granary.domain" $root }}:{{ last $ }}
{{- end -}}
{{- end }}

{{/* This must not depend on the replica count, or scaling would restart every pod. */}}
{{- define "granary.config" -}}
{{- range list "data_dir" "listen" "advertise" "join" "bootstrap_expect" "replication_factor" "certs_dir" "insecure" -}}
{{- if hasKey $.Values.config . }}{{ fail (printf "config.%s is set by the chart; remove it" .) }}{{ end -}}
{{- end -}}
data_dir: /var/lib/granary/data
listen:
  api: 0.0.0.0:7080
join: {{ include "granary.seeds" (list . 7082) | splitList "," | toJson }}
replication_factor: {{ .Values.replicationFactor }}
{{ ternary "certs_dir: /etc/granary/certs" "insecure: true" .Values.tls.enabled }}
{{- /* Another release may inherit a pod's IP, so each needs its own cluster name. */}}
{{- $cluster := printf "%s.%s" .Release.Name .Release.Namespace | trunc 64 }}
{{- $config := merge (deepCopy .Values.config) (dict "cluster" (dict "name" $cluster)) }}
{{- /* Kubernetes sends SIGTERM while it is still removing the pod from the service. */}}
{{- if not (hasKey $config "shutdown_delay") }}{{ $_ := set $config "shutdown_delay" "5s" }}{{ end }}
{{ toYaml $config }}
{{- end }}

{{/*
Defaults that are set as variables. A variable overrides the file, so each is left out if config has the key.
*/}}
{{- define "granary.defaults" -}}
{{- $defaults := dict "kubernetes_dir" "/etc/granary/kubernetes" "max_connection_age" "2m" }}
{{- if and ((.Values.resources).requests).cpu (not ((.Values.resources).limits).cpu) }}
{{- $_ := set $defaults "cpus" (toString .Values.resources.requests.cpu) }}
{{- end }}
{{- range $key, $value := $defaults }}
{{- if not (hasKey $.Values.config $key) }}
- {name: GRANARY_{{ upper $key }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- end }}

{{/*
The number of pods. An upgrade keeps the current one unless it changes the value replicas, which an annotation records.
*/}}
{{- define "granary.replicas" -}}
{{- $replicas := int .Values.replicas }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "granary.name" .) }}
{{- $recorded := get (.metadata.annotations | default dict) "granary.dev/replicas" }}
{{- /* A single pod means that the job of the installation has not run. */}}
{{- if and (eq (int $recorded) $replicas) (ne (int .spec.replicas) 1) }}
{{- $replicas = .spec.replicas }}
{{- end }}
{{- end }}
{{- $replicas }}
{{- end }}

{{/* Not empty unless the chart is rendered without a cluster, as by helm template. */}}
{{- define "granary.connected" -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/*
Not empty if a job sets the number of pods, instead of spec.replicas. Helm 4 cannot roll back to a manifest with that
field after something else has scaled the set, and Helm 3 resets the count. Removing the field scales the set to 1, so
a release keeps the method that it was installed with.
*/}}
{{- define "granary.sizedByJob" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "granary.name" .) }}
{{- get (.metadata.annotations | default dict) "granary.dev/sized-by-job" }}
{{- else }}
{{- if and .Release.IsInstall (include "granary.rbac" .) }}{{ include "granary.connected" . }}{{ end }}
{{- end }}
{{- end }}

{{- define "granary.rbac" -}}
{{- if ne (toString (.Values.rbac).create) "false" }}true{{ end }}
{{- end }}

{{- define "granary.gracePeriod" -}}
{{- /* A node takes up to 45 s to stop, after it has drained or the cluster can spare it. */}}
{{- add .Values.drain.timeoutSeconds 45 }}
{{- end }}

{{- define "granary.kubernetesVolume" -}}
- name: kubernetes
  projected:
    sources:
      {{- /* The kubelet renews a token with a fifth of its life left, but not while its pod is terminating. */}}
      - serviceAccountToken: {path: token, expirationSeconds: {{ include "granary.gracePeriod" . | mul 5 | max 3600 }}}
      - configMap: {name: kube-root-ca.crt}
      - downwardAPI:
          items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
{{- end }}

{{- define "granary.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.storage.size }}
{{- end }}

{{/* The start of a job's pod template. Takes the root context and the job's component. */}}
{{- define "granary.jobPod" -}}
{{- $root := first . -}}
metadata:
  labels:
    {{- include "granary.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ last . }}
    {{- include "granary.extraLabels" $root.Values.drain.podLabels | indent 4 }}
  annotations: {{ toJson ($root.Values.drain.podAnnotations | default dict) }}
spec:
  {{- include "granary.pod" $root | nindent 2 }}
  restartPolicy: Never
{{- end }}

{{- define "granary.jobResources" -}}
{requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 128Mi}}
{{- end }}

{{- define "granary.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (ternary (include "granary.name" $) "" (.create | default false)) }}{{ end }}
{{- end }}

{{/* Takes the user's labels for a pod. */}}
{{- define "granary.extraLabels" -}}
{{- range $key, $value := . }}
{{- if has $key (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component") }}
{{- fail (printf "the label %s is set by the chart; remove it from podLabels" $key) }}
{{- end }}
{{ quote $key }}: {{ quote $value }}
{{- end }}
{{- end }}

{{/* The security contexts repeat values.yaml, because helm upgrade --reuse-values does not add new defaults. */}}
{{- define "granary.pod" -}}
automountServiceAccountToken: {{ (.Values.serviceAccount).automountToken | default false }}
enableServiceLinks: false
securityContext:
  {{- with .Values.podSecurityContext }}{{ toYaml . | nindent 2 }}{{ else }}
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- end }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "granary.image" -}}
image: {{ .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  {{- with .Values.securityContext }}{{ toYaml . | nindent 2 }}{{ else }}
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  {{- end }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* A container that runs the chart's scripts in order. Takes the root context and their names. */}}
{{- define "granary.container" -}}
{{- $root := first . -}}
{{ include "granary.image" $root }}
command:
  - sh
  - -euc
  - |
    trap 'exit 143' TERM # process 1 would ignore it
    {{- $root.Files.Get "scripts/credentials.sh" | trim | nindent 4 }}
    {{- range rest . | initial }}
    (
      {{- $root.Files.Get (printf "scripts/%s.sh" .) | trim | nindent 6 }}
    )
    {{- end }}
    {{- $root.Files.Get (printf "scripts/%s.sh" (last .)) | trim | nindent 4 }}
{{- end }}

{{- define "granary.mounts" -}}
- {name: data, mountPath: /var/lib/granary}
- {name: config, mountPath: /etc/granary/config, readOnly: true}
- {name: kubernetes, mountPath: /etc/granary/kubernetes, readOnly: true}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.enabled }}
- {name: certs, mountPath: /etc/granary/certs, readOnly: true}
{{- end }}
{{- end }}
