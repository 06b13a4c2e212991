# scripts/dist.sh sets the variables.
name: granary
version: ${VERSION}
arch: ${ARCH}
section: database
maintainer: Granary maintainers
homepage: https://github.com/granary-dev/granary
license: Apache-2.0
description: |
  Cluster of event-sourced virtual actors
  Granary shards actors across nodes, replicates their journals with Raft and
  serves them over gRPC, JSON and CloudEvents.
depends: [passwd]
contents:
  - {src: "${STAGE}/granary", dst: /usr/bin/granary, expand: true, file_info: {mode: 0755}}
  - {src: packaging/granary.service, dst: /usr/lib/systemd/system/granary.service, file_info: &text {mode: 0644}}
  # The configuration is no conffile, or an upgrade would give an unedited one the defaults of a new installation.
  - {src: packaging/granary.yaml, dst: /usr/share/granary/granary.yaml, file_info: *text}
  - {dst: /etc/granary, type: dir, file_info: {mode: 0755}}
  - {src: docs/granary.yaml, dst: /usr/share/doc/granary/granary.yaml, file_info: *text}
  - {src: LICENSE, dst: /usr/share/doc/granary/copyright, file_info: *text}
  - {src: "${STAGE}/NOTICES", dst: /usr/share/doc/granary/NOTICES, expand: true, file_info: *text}
scripts:
  postinstall: packaging/postinst
  preremove: packaging/prerm
  postremove: packaging/postrm
