image: {pullPolicy: Always}
imagePullSecrets: [{name: registry}]
schema: jobs
postgres: {existingSecret: shop-app, key: uri}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
engine: &pod
  replicas: 2
  env: [{name: HEDDLE_MAX_BODY, value: "2000000"}]
  envFrom: [{configMapRef: {name: settings}}]
  volumes: [{name: ca, configMap: {name: postgres-ca}}]
  volumeMounts: [{name: ca, mountPath: /etc/postgres}]
  sidecars: [{name: proxy, image: registry.example.com/proxy:2}]
  serviceAccountName: shop
  podAnnotations: {example.com/team: shop}
  podLabels: {team: shop, app.kubernetes.io/component: ignored}
  priorityClassName: high
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{key: spot, operator: Exists}]
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {team: shop}}}
worker:
  <<: *pod
  image: registry.example.com/tools:1
  stopWaitSeconds: 60
  terminationGracePeriodSeconds: 85
migrations:
  existingSecret: heddle-owner
  key: url
  podAnnotations: {sidecar.istio.io/inject: "false"}
tls: {existingSecret: heddle-tls}
service:
  annotations: {example.com/team: shop}
ingress:
  enabled: true
  className: traefik
  host: heddle.example.com
  tlsSecret: heddle-public
  annotations: {example.com/team: shop}
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
serviceMonitor:
  enabled: true
  labels: {release: prometheus}
