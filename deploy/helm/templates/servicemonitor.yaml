{{- if .Values.serviceMonitor.enabled }}
{{- $engine := list . "engine" -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "heddle.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (include "heddle.labels" $engine | fromYaml) (.Values.serviceMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "heddle.selector" $engine | nindent 6 }}
  endpoints:
    - port: api
      path: /metrics
      authorization:
        credentials: {name: {{ .Values.existingSecret | quote }}, key: metrics-token}
      {{- with .Values.tls.existingSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ include "heddle.host" $ }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      # The alert rules need one scrape job per cluster, with a name that starts with "heddle".
      relabelings:
        - {action: replace, targetLabel: job, replacement: heddle-{{ .Release.Namespace }}-{{ .Release.Name }}}
{{- end }}
