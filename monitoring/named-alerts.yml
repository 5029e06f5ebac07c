# Alerts with a name for each fault, for routes and silences that go by name. Load this file beside alerts.yml.
# MeshProblem there reports the same faults, so most of them then notify twice.
groups:
  - name: named
    rules:
      - alert: MeshDiskFull
        expr: mesh_disk_available_bytes < 16 * 2^20 or mesh_storage_failed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.node }} is full or cannot be written"
          action: mesh-node check
      - alert: MeshWithoutLeader
        expr: sum by (cluster) (mesh_raft_is_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The voters of {{ $labels.cluster }} have no leader: traffic goes on, changes wait"
          action: mesh-node status
      - alert: MeshConfigurationLags
        expr: >-
          max by (cluster) (mesh_configuration_revision)
          - on (cluster) group_right () mesh_configuration_revision > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is {{ $value }} revisions behind"
          action: mesh-node members
      - alert: MeshCertificateNotRenewed
        expr: mesh_certificate_expiry_timestamp_seconds{kind=~"node|workload"} - time() < 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.name }} on {{ $labels.node }} ends in {{ $value | humanizeDuration }}, and the mesh has not renewed it"
          action: mesh-node cert list
      - alert: MeshCertificateEnds
        expr: mesh_certificate_expiry_timestamp_seconds{kind!~"node|workload"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.name }} ({{ $labels.kind }}) ends in {{ $value | humanizeDuration }}: renew it"
          action: mesh-node cert list
      - alert: MeshCertificateRenewalOverdue
        expr: >-
          max by (namespace, name) (mesh_acme_certificate_expiry_timestamp_seconds) - time() > 0
          and max by (namespace, name) (mesh_acme_certificate_renewal_timestamp_seconds) < time() - 3600
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.namespace }}/{{ $labels.name }} is not renewed, and ends in {{ $value | humanizeDuration }}"
          action: mesh-node cert list --acme
      - alert: MeshAuditLinesLost
        expr: increase(mesh_audit_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.node }} could not take all lines: is the disk full?"
          action: mesh-node status
      - alert: MeshServiceFails
        expr: >-
          sum by (destination_service) (rate(istio_requests_total{reporter="source", response_code=~"5.."}[5m]))
          / sum by (destination_service) (rate(istio_requests_total{reporter="source"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.destination_service }} fail"
          action: mesh-node explain
      - alert: MeshConnectionsFail
        expr: >-
          sum by (destination_service)
          (rate(istio_tcp_connections_opened_total{reporter="source", response_flags=~".*(UH|UF|UO|NR|NC|URX|DF).*"}[5m]))
          / sum by (destination_service) (rate(istio_tcp_connections_opened_total{reporter="source"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the TCP connections to {{ $labels.destination_service }} fail"
          action: mesh-node top
      - alert: MeshMovingAddressUnusable
        expr: max by (cluster, address) (mesh_moving_address_usable) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node can serve the gateway VIP {{ $labels.address }}"
          action: mesh-node status
      - alert: MeshFilterFails
        expr: sum by (workload_namespace, workload, filter) (rate(mesh_filter_failures_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.filter }} fails at {{ $labels.workload }}; requests pass a script that fails"
          action: mesh-node top
      - alert: MeshLoginFails
        expr: mesh_login_working == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The login {{ $labels.policy }} has a problem at {{ $labels.instance }}"
          action: mesh-node status
      # The clients of gateways (source "unknown") and rate limits are refused as a matter of course.
      - alert: MeshRefusesCalls
        expr: >-
          sum by (source_namespace, source, destination_namespace, destination, reason) (
          rate(mesh_refusals_total{source!="unknown", reason!="rate_limited"}[5m])
          or rate(mesh_refusals_total{reason="filter_failed"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mesh refuses calls from {{ $labels.source }} to {{ $labels.destination }} ({{ $labels.reason }})"
          action: mesh-node explain --latest
      - alert: MeshUDPPortClosed
        expr: mesh_udp_port_open == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot open UDP {{ $labels.address }}"
          action: mesh-node status
      - alert: MeshSiteSilent
        expr: min by (cluster, site) (mesh_site_news_age_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The site {{ $labels.site }} is silent, and its last update is {{ $value | humanizeDuration }} old"
          action: mesh-node site list
      - alert: MeshServiceUnreachable
        expr: >-
          sum by (destination_service, response_flags)
          (rate(istio_requests_total{reporter="source", response_flags=~".*(UH|NR|NC|UF).*"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.destination_service }} reach no application ({{ $labels.response_flags }})"
          action: mesh-node explain
