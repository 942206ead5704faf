apiVersion: v1
kind: Service
metadata:
  name: {{ include "kiwi-raft.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "kiwi-raft.selectorLabels" . | nindent 4 }}
  ports:
    - { name: resp, port: {{ .Values.service.port }}, targetPort: resp }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kiwi-raft.fullname" . }}-peers
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods are not ready until they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "kiwi-raft.selectorLabels" . | nindent 4 }}
  ports:
    - { name: raft, port: 16400, targetPort: raft }
    - { name: http, port: 9640, targetPort: http }
