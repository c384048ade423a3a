{{- if .Values.migrations.job }}
{{- /* A hook runs before the rest of the release exists, so it may refer to nothing that the chart creates. */}}
{{- $values := deepCopy .Values.engine }}
{{- $_ := set $values "podAnnotations" .Values.migrations.podAnnotations }}
{{- /* If it had to avoid the nodes of the engines, there might be none left. */}}
{{- $_ = set $values "affinity" (pick ($values.affinity | default dict) "nodeAffinity") }}
{{- $migrate := list . "migrate" $values -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "heddle.name" . }}-migrate
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "heddle.labels" $migrate | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # A failed Job is kept, so that you can read its log.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    {{- include "heddle.pod" $migrate | nindent 4 }}
      restartPolicy: Never
      containers:
        - name: migrate
          {{- include "heddle.container" (list . .Values.engine) | nindent 10 }}
          command: [engine, migrate, up]
          args: [{{ printf "--schema=%s" .Values.schema | quote }}]
          env:
            - name: HEDDLE_POSTGRES
              {{- if .Values.migrations.existingSecret }}
              valueFrom: {secretKeyRef: {name: {{ .Values.migrations.existingSecret | quote }}, key: {{ .Values.migrations.key | default "postgres" | quote }}}}
              {{- else }}
              valueFrom: {secretKeyRef: {{ include "heddle.postgres" . }}}
              {{- end }}
            {{- with .Values.engine.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.engine.volumeMounts }}
          volumeMounts: {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with .Values.engine.volumes }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
