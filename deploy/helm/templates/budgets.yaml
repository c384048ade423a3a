{{- range $component := list "engine" "worker" }}
{{- if and $.Values.podDisruptionBudget.enabled (get $.Values $component).replicas }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "heddle.name" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "heddle.labels" (list $ $component) | nindent 4 }}
spec:
  maxUnavailable: 1
  # While Postgres is down, no engine is ready. Unready pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "heddle.selector" (list $ $component) | nindent 6 }}
{{- end }}
{{- end }}
