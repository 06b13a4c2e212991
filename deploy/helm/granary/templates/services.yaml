apiVersion: v1
kind: Service
metadata:
  name: {{ include "granary.name" . | quote }}
  labels: {{- include "granary.labels" . | nindent 4 }}
spec:
  selector: {{- include "granary.nodeLabels" . | nindent 4 }}
  ports:
    - {name: api, port: 7080, targetPort: api}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "granary.name" . }}-nodes
  labels: {{- include "granary.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "granary.nodeLabels" . | nindent 4 }}
  ports:
    - {name: api, port: 7080, targetPort: api}
