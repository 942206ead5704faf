{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- if .Values.shardOf }}{{ fail "shardOf: with TLS, all shards need a tls.existingSecret from one CA" }}{{ end }}
{{- $name := include "kiwi-raft.tlsSecret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
  {{- $service := include "kiwi-raft.fullname" . }}
  {{- $qualified := printf "%s.%s" $service .Release.Namespace }}
  {{- $hosts := list (print "*." (include "kiwi-raft.peerDomain" .)) "localhost" $service $qualified
    (print $qualified ".svc") (print $qualified ".svc." .Values.clusterDomain) }}
  {{- $ca := genCA (print $service "-ca") 3650 }}
  {{- $issued := genSignedCert $service (list "127.0.0.1") $hosts 3650 $ca }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
