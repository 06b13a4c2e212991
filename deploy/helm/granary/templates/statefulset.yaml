{{- if lt (int .Values.replicas) (int .Values.replicationFactor) }}
{{- fail "replicas must be at least replicationFactor" }}
{{- end }}
{{- $name := include "granary.name" . }}
{{- $first := int .Values.firstOrdinal }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if ne (int (.spec.ordinals).start) $first }}
{{- fail (printf "firstOrdinal must be %d, the StatefulSet's spec.ordinals.start" (int (.spec.ordinals).start)) }}
{{- end }}
{{- end }}
{{- $sizedByJob := include "granary.sizedByJob" . }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{- include "granary.labels" . | nindent 4 }}
  annotations:
    granary.dev/replicas: {{ quote .Values.replicas }}
    granary.dev/sized-by-job: {{ quote $sizedByJob }}
spec:
  serviceName: {{ $name }}-nodes
  {{- if not $sizedByJob }}
  replicas: {{ include "granary.replicas" . }}
  {{- end }}
  {{- with $first }}
  ordinals: {start: {{ . }}}
  {{- end }}
  # No pod is ready without a quorum, so they must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "granary.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "granary.nodeLabels" . | nindent 8 }}
        {{- include "granary.extraLabels" .Values.podLabels | indent 8 }}
      annotations:
        checksum/config: {{ include "granary.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "granary.pod" . | nindent 6 }}
      {{- with include "granary.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ include "granary.gracePeriod" . }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}{{ toYaml . | nindent 8 }}{{ else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule would exclude every machine without the label.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "granary.nodeLabels" . | nindent 14 }}
        {{- end }}
      affinity:
        {{- with .Values.affinity }}{{ toYaml . | nindent 8 }}{{ else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "granary.nodeLabels" . | nindent 20 }}
        {{- end }}
      containers:
        - name: granary
          {{- include "granary.container" (list . "rejoin" "start") | nindent 10 }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: POD_ZONES, value: "{{ range $pod, $zone := .Values.podZones }}{{ $pod }}={{ $zone }} {{ end }}"}
            - {name: SEEDS, value: {{ include "granary.seeds" (list . 7080) | quote }}}
            - {name: SEED_COUNT, value: {{ quote .Values.replicationFactor }}}
            - {name: FIRST_ORDINAL, value: {{ quote $first }}}
            - {name: GRANARY_ADVERTISE_API, value: "$(POD_NAME).{{ include "granary.domain" . }}:7080"}
            {{- include "granary.defaults" . | indent 12 }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: api, containerPort: 7080}
            - {name: peer, containerPort: 7081}
            - {name: gossip, containerPort: 7082}
            - {name: gossip-udp, containerPort: 7082, protocol: UDP}
          # /healthz answers during replay, so a long start needs no startup probe.
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 45
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts: {{- include "granary.mounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: config, configMap: {name: {{ quote $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- include "granary.kubernetesVolume" . | nindent 8 }}
        {{- if .Values.tls.enabled }}
        - name: certs
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: {name: {{ .Values.tls.secret | default (print $name "-tls") | quote }}}
              {{- with .Values.tls.gossipSecret }}
              - secret: {name: {{ quote . }}}
              {{- end }}
        {{- end }}
        {{- range .Values.extraVolumes }}
        {{- if has .name (list "data" "config" "tmp" "certs" "kubernetes") }}
        {{- fail (printf "the volume %s is set by the chart; choose another name in extraVolumes" .name) }}
        {{- end }}
        - {{ toJson . }}
        {{- end }}
  # Claims are retained. With whenScaled: Delete, scaling to zero would destroy the data.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "granary.claim" . | nindent 8 }}
