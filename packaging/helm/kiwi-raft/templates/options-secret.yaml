{{- with include "kiwi-raft.secretOptions" . | fromJson }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kiwi-raft.fullname" $ }}-options
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" $ | nindent 4 }}
data: {{ toJson . }}
{{- end }}
