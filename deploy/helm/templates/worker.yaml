{{- if .Values.worker.replicas }}
{{- $worker := list . "worker" .Values.worker }}
{{- $tls := .Values.tls.existingSecret -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "heddle.name" . }}-worker
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "heddle.labels" $worker | nindent 4 }}
spec:
  replicas: {{ .Values.worker.replicas }}
  # A worker has no port to probe. A misconfigured worker exits immediately, and this delay then stops the rollout.
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "heddle.selector" $worker | nindent 6 }}
  template:
    {{- include "heddle.pod" $worker | nindent 4 }}
      {{- include "heddle.spread" $worker | nindent 6 }}
      terminationGracePeriodSeconds: {{ int64 .Values.worker.terminationGracePeriodSeconds }}
      # Lets the pod's first process reap orphaned processes that exec jobs leave behind.
      shareProcessNamespace: true
      containers:
        - name: worker
          {{- include "heddle.container" (list . .Values.worker) | nindent 10 }}
          command: [worker]
          args:
            - --engine={{ include "heddle.url" . }}
            - --stop-wait={{ int64 .Values.worker.stopWaitSeconds }}s
            {{- if $tls }}
            - --tls-ca=/etc/heddle/tls/ca.crt
            {{- end }}
          env:
            - name: HEDDLE_TOKEN
              valueFrom: {secretKeyRef: {name: {{ .Values.existingSecret | quote }}, key: worker-token}}
            {{- with .Values.worker.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          volumeMounts:
            - {name: heddle-tmp, mountPath: /tmp}
            {{- if $tls }}
            - {name: heddle-tls, mountPath: /etc/heddle/tls, readOnly: true}
            {{- end }}
            {{- with .Values.worker.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: heddle-tmp, emptyDir: {}}
        {{- if $tls }}
        - name: heddle-tls
          secret:
            secretName: {{ $tls | quote }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with .Values.worker.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
