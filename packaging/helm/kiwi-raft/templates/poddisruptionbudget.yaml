{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kiwi-raft.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kiwi-raft.selectorLabels" . | nindent 6 }}
{{- end }}
