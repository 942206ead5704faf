{{/* cluster.conf for `.size` members. */}}
{{- define "kiwi-raft.clusterConf" -}}
{{- $values := .root.Values -}}
{{- $join := list -}}
{{- range until (int .size) -}}
  {{- $host := printf "%s-%d.%s" (include "kiwi-raft.fullname" $.root) . (include "kiwi-raft.peerDomain" $.root) -}}
  {{- $join = append $join (printf "%s:16400" $host) -}}
{{- end -}}
{{- $any := ternary "[::]" "0.0.0.0" (default false $values.ipv6) -}}
{{- $secrets := .root.Files.Lines "secret-options.txt" -}}
{{- $own := dict
  "node" (dict "data_dir" "/var/lib/raft-proxy/node" "watch_config" true)
  "listen" (dict "resp" (print $any ":6400") "raft" (print $any ":16400") "http" (print $any ":9640"))
  "cluster" (dict "join" $join "size" .size)
  "storage" (ternary (dict "kind" "kiwi" "address" "127.0.0.1:7379") (dict "kind" "embedded") $values.kiwi.enabled)
-}}
{{- $defaults := dict -}}
{{- if $values.tls.enabled -}}
  {{- $dir := "/etc/raft-proxy-tls" -}}
  {{- $defaults = dict
    "tls" (dict "mode" "require" "client_auth" (ternary "required" "off" $values.tls.requireClientCertificates)
      "cert_file" (print $dir "/tls.crt") "key_file" (print $dir "/tls.key") "ca_file" (print $dir "/ca.crt"))
    "tls_raft" (dict "mode" "require")
  -}}
  {{- /* The kubelet's probes present no certificate. */ -}}
  {{- $_ := set $own "tls_http" (dict "mode" "require" "client_auth" "off") -}}
{{- end -}}
{{- range $section, $options := $values.config -}}
  {{- range $key, $_ := $options -}}
    {{- $name := printf "%s.%s" $section $key -}}
    {{- if has $name (list "listen.password" "cluster.secret" "cluster.other_secret") -}}
      {{- fail (printf "config.%s would be stored in a ConfigMap: use auth.existingSecret" $name) -}}
    {{- end -}}
    {{- $reserved := list "node.id" "cluster.enabled" "cluster.members" "advertise.raft" -}}
    {{- if or (has $name $reserved) (hasKey (default dict (get $own $section)) $key) -}}
      {{- fail (printf "config.%s is set by the chart" $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $section, $options := mergeOverwrite $defaults (deepCopy $values.config) $own }}
[{{ $section }}]
{{- range $key, $value := $options }}
{{- if not (has (printf "%s.%s" $section $key) $secrets) }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{ end -}}
{{- end }}

{{/* The secret options in `config`, as JSON: their variables, and their values in base64. */}}
{{- define "kiwi-raft.secretOptions" -}}
{{- $found := dict -}}
{{- range $name := .Files.Lines "secret-options.txt" | compact -}}
  {{- $path := splitList "." $name -}}
  {{- with dig (first $path) (last $path) "" $.Values.config -}}
    {{- $text := ternary . (toJson .) (kindIs "string" .) -}}
    {{- $_ := set $found (print "RAFT_PROXY_" ($name | replace "." "_" | upper)) (b64enc $text) -}}
  {{- end -}}
{{- end -}}
{{- toJson $found -}}
{{- end }}

{{/* Kiwi listens on the pod's loopback, so only its own node reaches it. */}}
{{- define "kiwi-raft.kiwiConf" -}}
{{- $own := dict "binding" "127.0.0.1" "port" 7379 "data-dir" "/var/lib/kiwi/db" "log-dir" "/var/lib/kiwi/logs" -}}
{{- range $key, $_ := .Values.kiwi.config -}}
  {{- if hasKey $own $key }}{{ fail (printf "kiwi.config.%s is set by the chart" $key) }}{{ end -}}
{{- end -}}
{{- range $key, $value := merge $own .Values.kiwi.config }}
{{ $key }} {{ if kindIs "bool" $value }}{{ ternary "yes" "no" $value }}
{{- else if kindIs "string" $value }}{{ $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}
