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
      # All that `mesh-node top` finds, except warnings about a service's calls, which may only mean that its callers have changed.
      # The other rules cover only what `top` does not.
      # The range bridges short gaps, so a problem has to last about two minutes.
      - alert: MeshProblem
        expr: >-
          max by (cluster, code, level, service, node)
          (max_over_time(mesh_problems{level="error"}[1m]) or max_over_time(mesh_problems{code!~"service_failing|service_slow"}[1m])) > 0
        for: 3m
        labels: {severity: '{{ if eq $labels.level "error" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: >-
            {{ or $labels.service "The mesh" }} has the problem {{ $labels.code }}{{ with $labels.node }} on {{ . }}{{ end }}
          action: mesh-node top
      - alert: MeshNodeNotReady
        expr: mesh_node_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} runs and is not ready"
          action: mesh-node status
      - alert: MeshClockWrong
        expr: abs(mesh_time_seconds - timestamp(mesh_time_seconds)) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.node }} differs from Prometheus' by {{ $value | humanizeDuration }}"
          action: timedatectl
      # Without a quorum no role has a holder, and MeshProblem reports that once.
      - alert: MeshRoleWithoutHolder
        expr: >-
          sum by (cluster, role) (mesh_role_held) == 0
          unless on (cluster) max_over_time(mesh_problems{code="no_quorum"}[1m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Nobody holds the control role {{ $labels.role }} in {{ $labels.cluster }}"
          action: mesh-node roles
      - alert: MeshCertificateNotIssued
        expr: max by (namespace, name) (mesh_acme_certificate_ready) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Certificate {{ $labels.namespace }}/{{ $labels.name }} is not issued, or has expired"
          action: mesh-node cert list --acme
      - alert: MeshNodeRefusesClients
        expr: rate(mesh_proxy_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} has reached its limits and turns clients away"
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
      - alert: MeshMovingAddressWithoutStandby
        expr: max by (cluster, address) (mesh_moving_address_standby) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No other node could take the gateway VIP {{ $labels.address }}"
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
      - alert: MeshDropsDatagrams
        expr: sum by (destination_service, reason) (rate(mesh_udp_dropped_total{reason!="denied"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Datagrams to {{ $labels.destination_service }} are dropped ({{ $labels.reason }})"
          action: "mesh-node describe service {{ $labels.destination_service }}"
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
