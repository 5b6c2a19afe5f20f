{{- if .Values.prometheusRule.enabled }}
{{- /* Restrict each alert to this release, or two releases would each raise the alerts of both. */}}
{{- $selector := printf "${0}{job=%q}" (include "semserver.job" .) }}
{{- $rules := list }}
{{- $names := list }}
{{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
{{- range .rules }}
{{- $names = append $names .alert }}
{{- if not (has .alert $.Values.prometheusRule.disabled) }}
{{- /* If the metric already has a selector, join the two. */}}
{{- $_ := set . "expr" (regexReplaceAll "semserver_\\w+" .expr $selector | replace "}{" ",") }}
{{- $_ := set .labels "namespace" $.Release.Namespace }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- else }}
{{- fail "files/alerts.yaml has no rules; in a clone, it must be a symbolic link to deploy/prometheus/alerts.yaml" }}
{{- end }}
{{- range .Values.prometheusRule.disabled }}
{{- if not (has . $names) }}
{{- fail (printf "prometheusRule.disabled: there is no alert %s" .) }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "semserver.metadata" . | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    - name: semserver
      rules:
        {{- toYaml $rules | nindent 8 }}
{{- end }}
