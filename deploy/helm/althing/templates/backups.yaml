{{- if .Values.backup.enabled -}}
{{- $name := include "althing.name" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ .Values.restore }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  jobTemplate:
    spec:
      backoffLimit: 4
      # A backup that hangs must not hold back all later ones.
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels:
            {{- include "althing.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "althing.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "althing.container" . | nindent 14 }}
              {{- include "althing.resources" . | nindent 14 }}
              args: [backup, /var/backups/althing, --all, --keep={{ int .Values.backup.keep }}]
              env:
                {{- include "althing.environment" . | nindent 16 }}
                # Needed once access control is on.
                - name: ALTHING_TOKEN
                  valueFrom:
                    secretKeyRef: { name: {{ $name }}-backup, key: token, optional: true }
              volumeMounts:
                - { name: backups, mountPath: /var/backups/althing }
                - { name: security, mountPath: /etc/althing/security, readOnly: true }
                - { name: scratch, mountPath: /tmp }
          volumes:
            # For the keys of a large store, while its backup is checked.
            - { name: scratch, emptyDir: {} }
            - name: backups
              persistentVolumeClaim: { claimName: {{ include "althing.backupClaim" . | quote }} }
            - name: security
              secret: { secretName: {{ include "althing.secret" . | quote }}, defaultMode: 288 }
{{- if not .Values.backup.claim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "althing.backupClaim" . }}
  {{- include "althing.metadata" . | nindent 2 }}
  annotations:
    # Backups outlive `helm uninstall`.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: { storage: {{ .Values.backup.size }} }
{{- end }}
{{- if .Values.restore }}
---
# Lets you read the backups with `kubectl exec`.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-backups
  {{- include "althing.metadata" . | nindent 2 }}
spec:
  {{- include "althing.pod" . | nindent 2 }}
  terminationGracePeriodSeconds: 1
  containers:
    - name: backups
      {{- include "althing.container" . | nindent 6 }}
      command: [sleep, "86400"]
      workingDir: /var/backups/althing
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 32Mi }
      volumeMounts:
        - { name: backups, mountPath: /var/backups/althing, readOnly: true }
  volumes:
    - name: backups
      persistentVolumeClaim: { claimName: {{ include "althing.backupClaim" . | quote }} }
{{- end }}
{{- end }}
