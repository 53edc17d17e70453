apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "althing.name" . }}
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "althing.nodeLabels" . | nindent 6 }}
