{{- $name := include "althing.name" . -}}
{{- $endpoints := include "althing.endpoints" . | fromYaml -}}
{{- $hasDoors := or $endpoints.etcd $endpoints.zookeeper -}}
{{- $secrets := dict "security" (include "althing.secret" .) -}}
{{- with .Values.http.certificate }}{{ $_ := set $secrets "http" . }}{{ end -}}
{{- with and $hasDoors $endpoints.certificate }}{{ $_ := set $secrets "doors" . }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a quorum, so the first must not be waited for.
  podManagementPolicy: Parallel
  # One pod at a time. The next stops when this one has been ready for ten seconds.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "althing.nodeLabels" . | nindent 6 }}
      # A selector cannot change. So Kubernetes refuses another value of replicas, also from `helm template`.
      althing/founders: {{ int .Values.replicas | quote }}
  template:
    metadata:
      labels:
        {{- include "althing.nodeLabels" . | nindent 8 }}
        althing/founders: {{ int .Values.replicas | quote }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "althing.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      # Longer than the 10 s in which a node hands over.
      terminationGracePeriodSeconds: 30
      {{- $nodes := dict "matchLabels" (include "althing.nodeLabels" . | fromYaml) | toJson }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: {{ $nodes }} }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: { topologyKey: kubernetes.io/hostname, labelSelector: {{ $nodes }} }
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {{ $nodes }}
      {{- if .Values.restore }}
      initContainers:
        # Holds an empty node back until `althing restore` has run in here.
        - name: restore
          {{- include "althing.container" . | nindent 10 }}
          {{- include "althing.resources" . | nindent 10 }}
          command:
            - sh
            - -c
            - trap 'exit 1' TERM; until [ -d /var/lib/althing/node/store ] || [ -s /etc/althing/join/$POD ]; do sleep 1; done
          env:
            {{- include "althing.nodeEnvironment" . | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/althing }
            - { name: join, mountPath: /etc/althing/join, readOnly: true }
            - { name: security, mountPath: /etc/althing/security, readOnly: true }
            - { name: scratch, mountPath: /tmp }
      {{- end }}
      containers:
        - name: node
          {{- include "althing.container" . | nindent 10 }}
          {{- include "althing.resources" . | nindent 10 }}
          args:
            - node
            - --advertise=$(ADDRESS)
            - --members=$(MEMBERS)
            - --cluster={{ $name }}
            - --listen=0.0.0.0:7400
            - --data=/var/lib/althing/node
            - --join-file=/etc/althing/join/$(POD)
            - --quota={{ int .Values.quotaMiB }}MiB
            {{- if .Values.security.certificates }}
            - --tls-ca=/etc/althing/security/ca.crt
            - --tls-cert=/etc/althing/security/tls.crt
            - --tls-key=/etc/althing/security/tls.key
            {{- else }}
            - --secret-file=/etc/althing/security/cluster.secret
            {{- end }}
            - --http={{ if include "althing.scheme" . }}0.0.0.0{{ else }}127.0.0.1{{ end }}:7500
            {{- if $secrets.http }}
            - --http-cert=/etc/althing/http/tls.crt
            - --http-key=/etc/althing/http/tls.key
            {{- else if eq (include "althing.scheme" .) "HTTP" }}
            - --http-insecure
            {{- end }}
            {{- if $endpoints.etcd }}
            - --etcd=0.0.0.0:2379
            {{- end }}
            {{- if $endpoints.zookeeper }}
            - --zookeeper=0.0.0.0:2181
            {{- end }}
            {{- if $secrets.doors }}
            - --endpoint-cert=/etc/althing/doors/tls.crt
            - --endpoint-key=/etc/althing/doors/tls.key
            {{- else if and $hasDoors $endpoints.insecure }}
            - --endpoint-insecure
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- include "althing.nodeEnvironment" . | nindent 12 }}
          ports:
            {{- range $port, $number := include "althing.ports" . | fromYaml }}
            - { name: {{ $port }}, containerPort: {{ $number }} }
            {{- end }}
          # /health passes for as long as a node advances in loading its data, so no store is too large for this.
          startupProbe:
            {{- include "althing.probe" (list . "/health") | nindent 12 }}
            periodSeconds: 5
            failureThreshold: 120
          # Not /ready: a node that catches up, or waits for a quorum, must not be restarted.
          livenessProbe:
            {{- include "althing.probe" (list . "/health") | nindent 12 }}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            {{- include "althing.probe" (list . "/ready") | nindent 12 }}
            periodSeconds: 5
            failureThreshold: 3
          # Whole Secrets without subPath, so that changed files reach the running node.
          volumeMounts:
            - { name: data, mountPath: /var/lib/althing }
            - { name: join, mountPath: /etc/althing/join, readOnly: true }
            {{- range $volume, $_ := $secrets }}
            - { name: {{ $volume }}, mountPath: /etc/althing/{{ $volume }}, readOnly: true }
            {{- end }}
      volumes:
        {{- if .Values.restore }}
        - { name: scratch, emptyDir: {} }
        {{- end }}
        # Exists only while a lost node is replaced. Its key is the name of the pod.
        - name: join
          secret: { secretName: {{ $name }}-join, optional: true, defaultMode: 288 }
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
