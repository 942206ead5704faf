{{- $name := include "kiwi-raft.fullname" . }}
{{- $pod := include "kiwi-raft.pod" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $majority := add1 (div .spec.replicas 2) }}
  {{- if lt (int $.Values.replicaCount) (int $majority) }}
    {{- fail (printf "replicaCount: going from %d to %d would lose the majority; one upgrade can go down to %d"
      (int .spec.replicas) (int $.Values.replicaCount) $majority) }}
  {{- end }}
  {{- if ne (dig "metadata" "annotations" "kiwi-raft/kiwi" "" .) (toString $.Values.kiwi.enabled) }}
    {{- fail "kiwi.enabled cannot change; restore a backup into a new release instead" }}
  {{- end }}
  {{- $annotations := default dict .metadata.annotations }}
  {{- $isMaintained := or $.Values.maintenance (eq (get $annotations "kiwi-raft/maintenance") "true") }}
  {{- if not (or $isMaintained $.Values.allowUnsafeRollout) }}
    {{- $restarts := ne (get $annotations "kiwi-raft/pod") (sha256sum $pod) }}
    {{- include "kiwi-raft.checkRollout" (dict "root" $ "size" (int .spec.replicas) "restarts" $restarts) }}
  {{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kiwi-raft.labels" . | nindent 4 }}
  annotations:
    kiwi-raft/kiwi: {{ .Values.kiwi.enabled | quote }}
    kiwi-raft/maintenance: {{ default false .Values.maintenance | quote }}
    kiwi-raft/pod: {{ sha256sum $pod | quote }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-peers
  # No pod becomes ready alone. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "kiwi-raft.selectorLabels" . | nindent 6 }}
  template:
    {{- $pod }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
