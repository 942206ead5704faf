{{- if not .Values.auth.existingSecret }}
{{- $name := include "kiwi-raft.authSecret" . }}
{{- /* An upgrade keeps what the installation generated. */}}
{{- $kept := default dict (lookup "v1" "Secret" .Release.Namespace $name).data }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
data:
  {{- range list "password" "cluster-secret" }}
  {{ . }}: {{ get $kept . | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}
