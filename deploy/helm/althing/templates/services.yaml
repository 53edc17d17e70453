{{- $name := include "althing.name" . -}}
# Gives each node its name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # The nodes have to find each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "althing.nodeLabels" . | nindent 4 }}
  ports:
    - { name: althing, port: 7400 }
---
# Leads clients to a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "althing.nodeLabels" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "althing.ports" . | fromYaml }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
