# Each alert says what is wrong and the command that tells more. Change the numbers to what your mesh can bear.
groups:
  - name: nodes
    rules:
      - alert: MeshNodeDown
        expr: up{app="mesh-node"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} does not answer"
          action: mesh-node members
      - alert: MeshProblem
        expr: sum by (cluster, code, level) (mesh_problems) > 0
        for: 2m
        labels: {severity: '{{ if eq $labels.level "error" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: "The mesh has the problem {{ $labels.code }}"
          action: mesh-node top
      - alert: MeshNodeNotReady
        expr: mesh_node_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} runs and is not ready"
          action: mesh-node status
      - alert: MeshDiskFull
        expr: mesh_disk_available_bytes < 16 * 2^20 or mesh_storage_failed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.node }} is full or cannot be written"
          action: mesh-node check
      - alert: MeshClockWrong
        expr: abs(mesh_time_seconds - timestamp(mesh_time_seconds)) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.node }} differs from Prometheus' by {{ $value | humanizeDuration }}"
          action: timedatectl
      - alert: MeshWithoutLeader
        expr: sum by (cluster) (mesh_raft_is_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The voters of {{ $labels.cluster }} have no leader: traffic goes on, changes wait"
          action: mesh-node status
      - alert: MeshRoleWithoutHolder
        expr: sum by (cluster, role) (mesh_role_held) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Nobody holds the control role {{ $labels.role }} in {{ $labels.cluster }}"
          action: mesh-node roles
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
          action: mesh-node certificates
      - alert: MeshCertificateEnds
        expr: mesh_certificate_expiry_timestamp_seconds{kind!~"node|workload"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.name }} ({{ $labels.kind }}) ends in {{ $value | humanizeDuration }}: renew it"
          action: mesh-node certificates
      - alert: MeshCertificateNotIssued
        expr: max by (namespace, name) (mesh_acme_certificate_ready) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Certificate {{ $labels.namespace }}/{{ $labels.name }} is not issued, or has expired"
          action: mesh-node certificates --acme
      - alert: MeshCertificateRenewalOverdue
        expr: >-
          max by (namespace, name) (mesh_acme_certificate_expiry_timestamp_seconds) - time() > 0
          and max by (namespace, name) (mesh_acme_certificate_renewal_timestamp_seconds) < time() - 3600
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.namespace }}/{{ $labels.name }} is not renewed, and ends in {{ $value | humanizeDuration }}"
          action: mesh-node certificates --acme
      - alert: MeshNodeRefusesClients
        expr: rate(mesh_proxy_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} has reached its limits and turns clients away"
          action: mesh-node status
      - alert: MeshAuditLinesLost
        expr: increase(mesh_audit_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.node }} could not take all lines: is the disk full?"
          action: mesh-node status
      - alert: MeshApplicationMetricsMissing
        expr: mesh_application_metrics_up == 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.node }} cannot read the metrics of {{ $labels.namespace }}/{{ $labels.pod }}"
          action: the node's log says why

  - name: services
    rules:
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
          summary: "No node can serve the moving address {{ $labels.address }}"
          action: mesh-node status
      - alert: MeshMovingAddressWithoutStandby
        expr: max by (cluster, address) (mesh_moving_address_standby) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No other node could take the moving address {{ $labels.address }}"
          action: mesh-node status
      - alert: MeshTrialDropped
        expr: max by (cluster) (increase(mesh_trials_total{outcome="dropped"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A change of the configuration was tried and dropped
          action: mesh-node trial list
      - alert: MeshReleaseTakenBack
        expr: >-
          max by (cluster, namespace, service) (mesh_release_phase{phase="Failed"}) == 1
          unless min by (cluster, namespace, service) (min_over_time(mesh_release_phase{phase="Failed"}[1h])) == 1
        labels: {severity: warning}
        annotations:
          summary: "The release of {{ $labels.namespace }}/{{ $labels.service }} was rolled back"
          action: "mesh-node rollout status {{ $labels.service }} -n {{ $labels.namespace }}"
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
      - alert: MeshDropsDatagrams
        expr: sum by (destination_service, reason) (rate(mesh_udp_dropped_total{reason!="denied"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Datagrams to {{ $labels.destination_service }} are dropped ({{ $labels.reason }})"
          action: mesh-node explain
      - alert: MeshEvictsUDPFlows
        expr: sum by (instance) (rate(mesh_udp_flows_evicted_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has all the UDP flows that it may have, and ends idle ones early"
          action: mesh-node top
      - alert: MeshSkipsCompression
        expr: rate(mesh_responses_not_compressed_total{reason="memory"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sends responses uncompressed: slow clients hold the memory of its encoders"
          action: mesh-node top
      # The gauge knows the codings of policies, the counter also those of EnvoyFilters.
      - alert: MeshCompressionLibraryMissing
        expr: >-
          count by (cluster, instance) (mesh_compression_available == 0
          or rate(mesh_responses_not_compressed_total{reason="library"}[15m]) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the library of a coding that it should compress with"
          action: mesh-node status
      - alert: MeshResponsePolicyFails
        expr: min by (cluster, policy) (mesh_response_policy_working) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An error page or a target of the BackendTrafficPolicy {{ $labels.policy }} is missing or taken"
          action: mesh-node status
      - alert: MeshSiteSilent
        expr: min by (cluster, site) (mesh_site_news_age_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The site {{ $labels.site }} is silent, and its last update is {{ $value | humanizeDuration }} old"
          action: mesh-node sites
      - alert: MeshServiceUnreachable
        expr: >-
          sum by (destination_service, response_flags)
          (rate(istio_requests_total{reporter="source", response_flags=~".*(UH|NR|NC|UF).*"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.destination_service }} reach no application ({{ $labels.response_flags }})"
          action: mesh-node explain
