{{/*
Refuses an upgrade that could stop the majority of the `.size` current pods. With the Parallel policy, Kubernetes stops
the surplus pods and the highest remaining one without looking at the others.
*/}}
{{- define "kiwi-raft.checkRollout" -}}
{{- $wanted := int .root.Values.replicaCount -}}
{{- if and .restarts (ne $wanted .size) -}}
  {{- fail "this upgrade changes replicaCount and also restarts the pods, which can stop the majority; use two upgrades" -}}
{{- end -}}
{{- $unready := list -}}
{{- /* The highest pod restarts first, so it may be down: that is how a bad upgrade is undone. */ -}}
{{- $kept := int (ternary (sub .size 1) (min $wanted .size) .restarts) -}}
{{- range until $kept -}}
  {{- $name := printf "%s-%d" (include "kiwi-raft.fullname" $.root) . -}}
  {{- $pod := lookup "v1" "Pod" $.root.Release.Namespace $name -}}
  {{- $isReady := false -}}
  {{- range dig "status" "conditions" list $pod -}}
    {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $isReady = true }}{{ end -}}
  {{- end -}}
  {{- if not $isReady }}{{ $unready = append $unready $name }}{{ end -}}
{{- end -}}
{{- if and $unready (lt $kept .size) (le (mul 2 (sub $kept (len $unready))) .size) -}}
  {{- fail (printf "this upgrade would stop the majority, because these pods are not ready: %s. Repair them first, or set allowUnsafeRollout=true"
    (join ", " $unready)) -}}
{{- end -}}
{{- end }}
