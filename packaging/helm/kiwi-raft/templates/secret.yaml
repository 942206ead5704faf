{{- if not .Values.auth.existingSecret }}
{{- $name := include "kiwi-raft.authSecret" . }}
{{- /* An upgrade keeps what the installation generated. */}}
{{- $kept := default dict (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- /* A copy lets the first release be uninstalled. */}}
{{- if and .Values.shardOf (not $kept) }}
  {{- $kept = (lookup "v1" "Secret" .Release.Namespace (print .Values.shardOf "-auth")).data }}
  {{- if not $kept }}
    {{- fail (printf "shardOf: the Secret %s-auth is not found; give all shards one auth.existingSecret" .Values.shardOf) }}
  {{- end }}
{{- end }}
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
