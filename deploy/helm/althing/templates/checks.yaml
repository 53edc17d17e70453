{{- /* Rules that span several values. values.schema.json has the others. This file renders nothing. */ -}}
{{- $name := include "althing.name" . -}}
{{- if or (gt (len $name) 45) (not (regexMatch "^[a-z][a-z0-9-]*$" $name)) -}}
{{- fail (printf "the name %s must begin with a letter, and have no dot and at most 45 characters. Choose another name for the release" $name) -}}
{{- end -}}
{{- if and .Values.security.secret .Values.security.certificates -}}
{{- fail "security.secret and security.certificates are both given. Give one of them" -}}
{{- end -}}
{{- if lt (int (include "althing.memoryMiB" .)) (int (include "althing.memoryMinMiB" .)) -}}
{{- fail (printf "memoryMiB is %d, but a store of %d MiB needs %s. Raise it, or lower quotaMiB" (int .Values.memoryMiB) (int .Values.quotaMiB) (include "althing.memoryMinMiB" .)) -}}
{{- end -}}
{{- with include "althing.endpoints" . | fromYaml -}}
{{- if and (or .etcd .zookeeper) (not (or .certificate .insecure $.Values.security.certificates)) -}}
{{- fail "etcd and ZooKeeper clients cannot use the cluster secret. Set endpoints.certificate, or endpoints.insecure=true on a network that you trust" -}}
{{- end -}}
{{- end -}}
{{- if and .Values.metrics.podMonitor (not (include "althing.scheme" .)) -}}
{{- fail "metrics.podMonitor needs HTTP that other pods can reach. Set http.certificate, or http.insecure=true on a network that you trust" -}}
{{- end -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $founders := index .spec.selector.matchLabels "althing/founders" -}}
{{- if ne (int $founders) (int $.Values.replicas) -}}
{{- fail (printf "replicas is %d, but this cluster was installed with %s. To change it, restore a backup into a new release" (int $.Values.replicas) $founders) -}}
{{- end -}}
{{- end -}}
