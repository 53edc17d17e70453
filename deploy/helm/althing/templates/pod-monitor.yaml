{{- if .Values.metrics.podMonitor -}}
{{- $scheme := include "althing.scheme" . -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "althing.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "althing.labels" . | fromYaml) .Values.metrics.labels | toJson }}
spec:
  selector:
    matchLabels:
      {{- include "althing.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      scheme: {{ lower $scheme }}
      interval: {{ .Values.metrics.interval }}
      {{- with .Values.metrics.tokenSecret }}
      authorization:
        credentials: { name: {{ quote . }}, key: token }
      {{- end }}
      {{- if eq $scheme "HTTPS" }}
      tlsConfig:
        serverName: {{ .Values.metrics.serverName | default (printf "%s-0.%s" (include "althing.name" .) (include "althing.domain" .)) | quote }}
        ca:
          secret:
            name: {{ .Values.metrics.caSecret | default .Values.http.certificate | default .Values.security.certificates | quote }}
            key: ca.crt
      {{- end }}
{{- end }}
