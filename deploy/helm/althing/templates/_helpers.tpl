{{/* NAME in the documentation. */}}
{{- define "althing.name" -}}
{{- if contains "althing" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-althing{{ end -}}
{{- end }}

{{- define "althing.labels" -}}
app.kubernetes.io/name: althing
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes, and not the pods of backups. */}}
{{- define "althing.nodeLabels" -}}
{{ include "althing.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "althing.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "althing.labels" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Members know each other by name, because a pod gets a new address with each restart. */}}
{{- define "althing.domain" -}}
{{ include "althing.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "althing.members" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ add1 $i }}={{ include "althing.name" $ }}-{{ $i }}.{{ include "althing.domain" $ }}:7400
{{- end -}}
{{- end }}

{{- define "althing.url" -}}
althing://{{ regexReplaceAll "[0-9]+=" (include "althing.members" .) "" }}
{{- end }}

{{- define "althing.secret" -}}
{{ .Values.security.certificates | default .Values.security.secret | default (printf "%s-secret" (include "althing.name" .)) }}
{{- end }}

{{/* How other pods reach HTTP: HTTPS, HTTP, or empty if they do not. */}}
{{- define "althing.scheme" -}}
{{- if or .Values.security.certificates .Values.http.certificate }}HTTPS{{ else if .Values.http.insecure }}HTTP{{ end -}}
{{- end }}

{{- define "althing.memoryDefaultMiB" -}}
{{ add (mul 2 .Values.quotaMiB) 256 }}
{{- end }}

{{/* A large store keeps its keys on disk. */}}
{{- define "althing.memoryMinMiB" -}}
{{ min 1024 (include "althing.memoryDefaultMiB" .) }}
{{- end }}

{{- define "althing.memoryMiB" -}}
{{ int .Values.memoryMiB | default (include "althing.memoryDefaultMiB" .) }}
{{- end }}

{{- define "althing.backupClaim" -}}
{{ .Values.backup.claim | default (printf "%s-backups" (include "althing.name" .)) }}
{{- end }}

{{/* `doors` is the older name of `endpoints`. A value set under either counts, also with --reuse-values. */}}
{{- define "althing.endpoints" -}}
{{ merge (dict) (.Values.doors | default dict) (.Values.endpoints | default dict) | toYaml }}
{{- end }}

{{/* The ports that other pods reach, by name. */}}
{{- define "althing.ports" -}}
{{- $endpoints := include "althing.endpoints" . | fromYaml -}}
althing: 7400
{{ if include "althing.scheme" . }}http: 7500{{ end }}
{{ if $endpoints.etcd }}etcd: 2379{{ end }}
{{ if $endpoints.zookeeper }}zookeeper: 2181{{ end }}
{{- end }}

{{/* Takes the context and a path. The kubelet calls a pod from outside, so it cannot reach HTTP on 127.0.0.1. */}}
{{- define "althing.probe" -}}
{{- $scheme := include "althing.scheme" (first .) -}}
{{- if $scheme -}}
httpGet: { path: {{ last . }}, port: 7500, scheme: {{ $scheme }} }
{{- else -}}
exec:
  command: [wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:7500{{ last . }}"]
{{- end }}
timeoutSeconds: 5
{{- end }}

{{- define "althing.pod" -}}
automountServiceAccountToken: false
# Otherwise each Service whose name begins with althing adds variables ALTHING_*.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- range $name, $id := .Values.user }}
  {{ $name }}: {{ int $id }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "althing.container" -}}
{{- $repository := required "image.repository is empty. Push the image of deploy/Dockerfile, and name it here" .Values.image.repository -}}
image: "{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* For the command `althing` in a pod. */}}
{{- define "althing.environment" -}}
- name: ALTHING_URL
  value: {{ include "althing.url" . }}
{{- if .Values.security.certificates }}
- { name: ALTHING_TLS_CA, value: /etc/althing/security/ca.crt }
- { name: ALTHING_TLS_CERT, value: /etc/althing/security/tls.crt }
- { name: ALTHING_TLS_KEY, value: /etc/althing/security/tls.key }
{{- else }}
- { name: ALTHING_SECRET_FILE, value: /etc/althing/security/cluster.secret }
{{- end }}
# The heap reaches its limit before the container does.
- name: NODE_OPTIONS
  value: --max-old-space-size={{ div (mul (include "althing.memoryMiB" .) 3) 4 }}
{{- end }}

{{- define "althing.nodeEnvironment" -}}
{{ include "althing.environment" . }}
- name: POD
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: ADDRESS
  value: $(POD).{{ include "althing.domain" . }}:7400
- name: MEMBERS
  value: {{ include "althing.members" . }}
{{- end }}

{{- define "althing.resources" -}}
resources:
  requests: { cpu: {{ quote .Values.cpu }}, memory: {{ include "althing.memoryMiB" . }}Mi }
  limits: { memory: {{ include "althing.memoryMiB" . }}Mi }
{{- end }}
