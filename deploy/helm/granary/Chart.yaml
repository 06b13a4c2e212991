apiVersion: v2
name: granary
description: A Granary virtual-actor cluster
type: application
version: 0.10.0-dev
appVersion: 0.10.0-dev
kubeVersion: ">=1.27.0-0"
