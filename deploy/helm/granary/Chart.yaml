apiVersion: v2
name: granary
description: A Granary virtual-actor cluster
type: application
version: 0.1.0
kubeVersion: ">=1.27.0-0"
