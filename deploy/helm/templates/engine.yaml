{{- $engine := list . "engine" .Values.engine }}
{{- $tls := .Values.tls.existingSecret }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $tls) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "heddle.name" . }}-engine
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "heddle.labels" $engine | nindent 4 }}
spec:
  replicas: {{ .Values.engine.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "heddle.selector" $engine | nindent 6 }}
  template:
    {{- include "heddle.pod" $engine | nindent 4 }}
      {{- include "heddle.spread" $engine | nindent 6 }}
      # The preStop hook takes 5 seconds, and an engine shuts down within 23.
      terminationGracePeriodSeconds: 30
      containers:
        - name: engine
          {{- include "heddle.container" (list . .Values.engine) | nindent 10 }}
          command: [engine, serve]
          args:
            - --listen=:7400
            - --discover
            - --discover-listen=:7401
            - {{ printf "--schema=%s" .Values.schema | quote }}
            - --migrate={{ not .Values.migrations.job }}
            - --tokens=/etc/heddle/tokens/tokens
            {{- if $tls }}
            - --tls-cert=/etc/heddle/tls/tls.crt
            - --tls-key=/etc/heddle/tls/tls.key
            {{- else }}
            - --allow-plaintext
            {{- end }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: HEDDLE_POSTGRES
              valueFrom: {secretKeyRef: {{ include "heddle.postgres" . }}}
            {{- $named := list }}
            {{- range .Values.engine.env }}{{ $named = append $named .name }}{{ end }}
            {{- if and .Values.ingress.enabled (not (has "HEDDLE_PUBLIC_URL" $named)) }}
            - name: HEDDLE_PUBLIC_URL
              value: {{ printf "https://%s" .Values.ingress.host | quote }}
            {{- end }}
            {{- if or (.Values.oidc).issuer (.Values.oidc).clientID (.Values.oidc).roles }}
            {{- include "heddle.oidcEnv" (list . $named) | trim | nindent 12 }}
            {{- end }}
            {{- with .Values.engine.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: 7400}
            - {name: engines, containerPort: 7401}
          # /healthz also answers during a migration and while Postgres is down, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A leader failover completes before three probes can fail.
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            # Requests keep arriving until every node has removed the pod from the Service.
            preStop: {sleep: {seconds: 5}}
          volumeMounts:
            - {name: heddle-tokens, mountPath: /etc/heddle/tokens, readOnly: true}
            {{- if $tls }}
            - {name: heddle-tls, mountPath: /etc/heddle/tls, readOnly: true}
            {{- end }}
            {{- with .Values.engine.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: heddle-tokens
          secret:
            secretName: {{ .Values.existingSecret | quote }}
            items: [{key: tokens, path: tokens}]
        {{- if $tls }}
        - name: heddle-tls
          secret:
            secretName: {{ $tls | quote }}
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        {{- end }}
        {{- with .Values.engine.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
