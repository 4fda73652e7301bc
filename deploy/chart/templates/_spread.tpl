{{- /* The affinity and the constraints of the nodes' pods. Machines are kept apart by anti-affinity and not by a second
       constraint, because the scheduler applies constraints only to machines that have the labels of all of them. */}}
{{- define "longhaul.spread" -}}
{{- $affinity := deepCopy (default dict .Values.affinity) -}}
{{- $spec := dict -}}
{{- if ne .Values.spread "none" -}}
  {{- $nodes := dict "matchLabels" (include "longhaul.nodeSelector" . | fromYaml) -}}
  {{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes -}}
  {{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $nodes -}}
  {{- $constraints := list (merge (dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") $zone) -}}
  {{- $kind := "preferredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $term := dict "weight" 100 "podAffinityTerm" $machine -}}
  {{- if include "longhaul.sharesMachines" . -}}
    {{- $constraints = append $constraints (merge (dict "maxSkew" 1 "whenUnsatisfiable" "DoNotSchedule") $machine) -}}
  {{- else if eq .Values.spread "hard" -}}
    {{- $kind = "requiredDuringSchedulingIgnoredDuringExecution" -}}
    {{- $term = $machine -}}
  {{- end -}}
  {{- $apart := default dict $affinity.podAntiAffinity -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $apart $kind (append (default list (get $apart $kind)) $term)) -}}
  {{- $_ := set $spec "topologySpreadConstraints" $constraints -}}
{{- end -}}
{{- with $affinity }}{{ $_ := set $spec "affinity" . }}{{ end -}}
{{- with $spec }}{{ toYaml . }}{{ end -}}
{{- end }}

{{- /* Is not empty if nodes share a machine under the rule that `hard` had in release 0.2, which asked only for even numbers.
       Such a release keeps that rule, because an update would stop at the first pod that finds no free machine. */}}
{{- define "longhaul.sharesMachines" -}}
{{- if and .Release.IsUpgrade (eq .Values.spread "hard") -}}
  {{- $name := include "longhaul.fullname" . -}}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- range dig "spec" "template" "spec" "topologySpreadConstraints" list $set -}}
    {{- if and (eq .topologyKey "kubernetes.io/hostname") (eq .whenUnsatisfiable "DoNotSchedule") -}}
      {{- $machines := list -}}
      {{- range until (int $set.spec.replicas) -}}
        {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) -}}
        {{- with dig "spec" "nodeName" "" $pod }}{{ $machines = append $machines . }}{{ end -}}
      {{- end -}}
      {{- if lt (len (uniq $machines)) (len $machines) }}true{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
