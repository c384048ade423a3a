{{- /* The engine's variables for single sign-on. It takes a list of the root and the names in engine.env. */ -}}
{{- define "heddle.oidcEnv" -}}
{{- $values := (first .).Values }}
{{- $named := last . }}
{{- $oidc := $values.oidc }}
{{- if not (and $oidc.issuer $oidc.clientID $oidc.roles) }}
{{- fail "single sign-on needs oidc.issuer, oidc.clientID and oidc.roles; set all of them, or none" }}
{{- end }}
{{- if not (or $values.ingress.enabled (has "HEDDLE_PUBLIC_URL" $named) $values.engine.envFrom) }}
{{- fail "single sign-on needs the address of the admin page; enable the ingress, or add HEDDLE_PUBLIC_URL to engine.env" }}
{{- end }}
{{- range $named }}
{{- if hasPrefix "HEDDLE_OIDC_" . }}
{{- fail (printf "engine.env has %s, which the chart sets; use the values under oidc" .) }}
{{- end }}
{{- end }}
{{- $roles := list }}
{{- range $group, $role := $oidc.roles }}
{{- $roles = append $roles (printf `"%s=%s"` (replace `"` `""` $group) $role) }}
{{- end }}
{{- range $name, $value := dict "HEDDLE_OIDC_ISSUER" $oidc.issuer "HEDDLE_OIDC_CLIENT_ID" $oidc.clientID "HEDDLE_OIDC_ROLES" (join "," $roles) "HEDDLE_OIDC_SCOPES" (join "," $oidc.scopes) "HEDDLE_OIDC_NAME_CLAIM" $oidc.nameClaim "HEDDLE_OIDC_GROUPS_CLAIM" $oidc.groupsClaim "HEDDLE_OIDC_LOGIN_TTL" $oidc.loginTTL }}
{{- if $value }}
- name: {{ $name }}
  value: {{ $value | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- $secret := $oidc.existingSecret | default $values.existingSecret | quote }}
- name: HEDDLE_OIDC_CLIENT_SECRET
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: oidc-client-secret}}
- name: HEDDLE_OIDC_LOGIN_SECRET
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: oidc-login-secret}}
{{- end }}
