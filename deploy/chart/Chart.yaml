apiVersion: v2
name: longhaul
description: A self-hosted scheduler for the Durable Task SDKs
type: application
# The version of the chart is that of Longhaul.
version: 0.6.0
appVersion: 0.6.0
# Claims can be kept when a StatefulSet is scaled down or deleted, and pods can sleep before they stop.
kubeVersion: ">=1.27.0-0"
home: https://github.com/longhaul/longhaul
keywords: [durable task, orchestration, workflow]
