{{- define "kiwi-raft.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* At most 52 characters, because Kubernetes appends a revision hash to a StatefulSet's name in a label. */}}
{{- define "kiwi-raft.fullname" -}}
{{- $name := include "kiwi-raft.name" . -}}
{{- $derived := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{ default $derived .Values.fullnameOverride | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "kiwi-raft.selectorLabels" -}}
app.kubernetes.io/name: {{ include "kiwi-raft.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kiwi-raft.labels" -}}
{{ include "kiwi-raft.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "kiwi-raft.peerDomain" -}}
{{ include "kiwi-raft.fullname" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kiwi-raft.authSecret" -}}
{{ default (printf "%s-auth" (include "kiwi-raft.fullname" .)) .Values.auth.existingSecret }}
{{- end }}

{{- define "kiwi-raft.tlsSecret" -}}
{{ default (printf "%s-tls" (include "kiwi-raft.fullname" .)) .Values.tls.existingSecret }}
{{- end }}

{{- define "kiwi-raft.probe" -}}
httpGet:
  path: {{ .path }}
  port: http
  scheme: {{ ternary "HTTPS" "HTTP" .root.Values.tls.enabled }}
timeoutSeconds: 5
{{- end }}
