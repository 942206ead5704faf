{{- if .Values.kiwi.enabled }}
{{- $name := printf "%s-kiwi" (include "kiwi-raft.fullname" .) }}
{{- /* An upgrade keeps what the installation generated. */}}
{{- $kept := dig "data" "password" "" (lookup "v1" "Secret" .Release.Namespace $name) | b64dec }}
{{- $given := dig "storage" "password" "" .Values.config | default (dig "requirepass" "" .Values.kiwi.config) }}
{{- $password := $given | default $kept | default (randAlphaNum 40) | toString }}
{{- if regexMatch "[#=\\s]" $password }}{{ fail "Kiwi's password cannot contain #, = or white space" }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
data:
  password: {{ b64enc $password | quote }}
  {{- /* Kiwi takes its password only from this file. */}}
  kiwi.conf: {{ printf "%s\nrequirepass %s\n" (include "kiwi-raft.kiwiConf" . | trim) $password | b64enc | quote }}
{{- end }}
