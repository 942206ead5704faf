apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kiwi-raft.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
data:
  cluster.conf: |
    {{- include "kiwi-raft.clusterConf" (dict "root" . "size" .Values.replicaCount) | trim | nindent 4 }}
