{{/* The pod template of the StatefulSet, at its indentation. */}}
{{- define "kiwi-raft.pod" }}
{{- $name := include "kiwi-raft.fullname" . }}
    metadata:
      labels:
        {{- include "kiwi-raft.selectorLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- /* Without the size: running pods reload that, and scaling must not restart them. */}}
        checksum/config: {{ include "kiwi-raft.clusterConf" (dict "root" . "size" 0) | sha256sum }}
        {{- if .Values.kiwi.enabled }}
        checksum/kiwi: {{ include "kiwi-raft.kiwiConf" . | sha256sum }}
        {{- end }}
        {{- with include "kiwi-raft.secretOptions" . | fromJson }}
        checksum/secret-options: {{ toJson . | sha256sum }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if and .Values.zoneAware (not .Values.topologySpreadConstraints) }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "kiwi-raft.selectorLabels" . | nindent 14 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "kiwi-raft.selectorLabels" . | nindent 20 }}
        {{- end }}
      {{- if .Values.kiwi.enabled }}
      {{- $image := .Values.kiwi.image }}
      {{- $missing := "kiwi.image.repository and kiwi.image.tag must name an image with Kiwi" }}
      # A sidecar container starts before the node and stops after it, so the node can flush to it until it exits.
      # It has no probe, because it listens on loopback; the node's /readyz covers it.
      initContainers:
        - name: kiwi
          restartPolicy: Always
          image: "{{ required $missing $image.repository }}:{{ required $missing $image.tag }}"
          imagePullPolicy: {{ $image.pullPolicy }}
          command: [{{ .Values.kiwi.command | quote }}, --config, /etc/kiwi/kiwi.conf]
          workingDir: /var/lib/kiwi
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.kiwi.resources | nindent 12 }}
          volumeMounts:
            - { name: kiwi-config, mountPath: /etc/kiwi, readOnly: true }
            # One volume for both, because neither's data is of use without the other's.
            - { name: data, mountPath: /var/lib/kiwi, subPath: kiwi }
      {{- end }}
      containers:
        - name: raft-proxy
          {{- $repository := required "image.repository must be set: build the image with `make dist`, and push it to your registry" .Values.image.repository }}
          image: "{{ $repository }}:{{ default .Chart.AppVersion .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/raft-proxy, {{ if .Values.maintenance }}idle{{ else }}serve{{ end }}]
          env:
            - { name: RAFT_PROXY_CONFIG, value: /etc/raft-proxy/cluster.conf }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: RAFT_PROXY_ADVERTISE_RAFT
              value: $(POD_NAME).{{ include "kiwi-raft.peerDomain" . }}:16400
            {{- if .Values.zoneAware }}
            # Kubernetes copies this label from the pod's machine.
            - name: RAFT_PROXY_NODE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            {{- $secret := include "kiwi-raft.authSecret" . | quote }}
            - name: RAFT_PROXY_LISTEN_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: password } }
            - name: RAFT_PROXY_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: cluster-secret } }
            - name: RAFT_PROXY_CLUSTER_OTHER_SECRET
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: other-secret, optional: true } }
            {{- $storage := default dict .Values.config.storage }}
            {{- if and .Values.kiwi.enabled (not $storage.password) (not $storage.password_file) }}
            - name: RAFT_PROXY_STORAGE_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ $name }}-kiwi, key: password } }
            {{- end }}
            {{- range $variable, $_ := include "kiwi-raft.secretOptions" . | fromJson }}
            - name: {{ $variable }}
              valueFrom: { secretKeyRef: { name: {{ $name }}-options, key: {{ $variable }} } }
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: resp, containerPort: 6400 }
            - { name: http, containerPort: 9640 }
            - { name: raft, containerPort: 16400 }
          {{- if not .Values.maintenance }}
          startupProbe:
            {{- include "kiwi-raft.probe" (dict "root" . "path" "/livez") | nindent 12 }}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            {{- include "kiwi-raft.probe" (dict "root" . "path" "/livez") | nindent 12 }}
            periodSeconds: 10
            failureThreshold: 6
          {{- end }}
          readinessProbe:
            {{- include "kiwi-raft.probe" (dict "root" . "path" "/readyz") | nindent 12 }}
            periodSeconds: 3
            failureThreshold: 3
          lifecycle:
            # Lets the Service stop sending new connections first.
            preStop: { sleep: { seconds: 3 } }
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /etc/raft-proxy, readOnly: true }
            - { name: data, mountPath: /var/lib/raft-proxy }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/raft-proxy-tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- if .Values.kiwi.enabled }}
        - name: kiwi-config
          secret: { secretName: {{ $name }}-kiwi, defaultMode: 288 } # 0440
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: { secretName: {{ include "kiwi-raft.tlsSecret" . | quote }}, defaultMode: 288 } # 0440
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
