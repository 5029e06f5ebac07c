import FoundationEssentials
import TestSupport
import Testing

/// `monitoring/` as Prometheus' own tool reads it. Without promtool (Debian's package prometheus) these are skipped.
@Suite(.enabled(if: promtool != nil, "promtool is missing: install Debian's package prometheus"))
struct MonitoringFilesTests {
  private static let folder = Repository.path("monitoring")

  private func check(_ arguments: [String]) throws {
    let directory = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let log = directory + "/promtool.log"
    let tool = try RunningProcess([try #require(promtool)] + arguments, log: log)
    #expect(try tool.ended() == 0, "\(tool.output)")
  }

  @Test func `the configuration and its alerts are valid`() throws {
    try check(["check", "config", Self.folder + "/prometheus.yml"])
  }

  /// What is right in a mesh at rest, and what its alerts say when a node is gone and a service fails.
  @Test func `alerts fire for what they name, and for nothing else`() throws {
    let directory = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let file = directory + "/rules.yml"
    let labels = #"reporter="source",destination_service="reviews""#
    let database = #"reporter="source",destination_service="db""#
    let text = """
      rule_files: [\(Self.folder)/alerts.yml]
      evaluation_interval: 1m
      tests:
        - interval: 1m
          input_series:
            - {series: 'up{app="mesh-node",node="n1"}', values: '1x20'}
            - {series: 'up{app="mesh-node",node="n2"}', values: '1x5 0x15'}
            - {series: 'mesh_raft_is_leader{cluster="c",node="n1"}', values: '1x20'}
            - {series: 'mesh_raft_is_leader{cluster="c",node="n2"}', values: '0x20'}
            - {series: 'mesh_configuration_revision{cluster="c",node="n1"}', values: '7x20'}
            - {series: 'mesh_configuration_revision{cluster="c",node="n2"}', values: '5x20'}
            - {series: 'istio_requests_total{\(labels),response_code="200",response_flags="-"}', values: '0+90x20'}
            - {series: 'istio_requests_total{\(labels),response_code="503",response_flags="UH"}', values: '0+10x20'}
            - {series: 'istio_tcp_connections_opened_total{\(database),response_flags="UF,URX"}', values: '0+10x20'}
            - {series: 'istio_tcp_connections_opened_total{\(labels),response_flags="-"}', values: '0+10x20'}
            - {series: 'mesh_disk_available_bytes{node="n1"}', values: '9000000000x20'}
            - {series: 'mesh_disk_available_bytes{node="n2"}', values: '4096x20'}
            - {series: 'mesh_storage_failed{node="n1"}', values: '0x20'}
            - {series: 'mesh_storage_failed{node="n2"}', values: '1x20'}
            - {series: 'mesh_problems{cluster="c",node="n2",code="key_set_fetch",level="error"}', values: '1x20'}
            - {series: 'mesh_node_ready{node="n1"}', values: '1x20'}
            - {series: 'mesh_node_ready{node="n2"}', values: '0x20'}
            - {series: 'mesh_time_seconds{node="n1"}', values: '1+60x20'}
            - {series: 'mesh_time_seconds{node="n2"}', values: '3600+60x20'}
            - {series: 'mesh_refusals_total{source="web",destination="db",reason="denied"}', values: '0+1x20'}
            - {series: 'mesh_refusals_total{source="batch",destination="db",reason="denied"}', values: '4x20'}
            - {series: 'mesh_refusals_total{source="unknown",destination="edge",reason="no_route"}', values: '0+9x20'}
            - {series: 'mesh_trials_total{cluster="c",node="n1",outcome="dropped"}', values: '2x10 3x10'}
            - {series: 'mesh_release_phase{namespace="shop",service="new",phase="Failed"}', values: '0x5 1x15'}
            - {series: 'mesh_release_phase{namespace="shop",service="old",phase="Failed"}', values: '1x20'}
            - {series: 'mesh_response_policy_working{instance="a",policy="shop/pages"}', values: '0x20'}
            - {series: 'mesh_response_policy_working{instance="b",policy="shop/pages"}', values: '0x20'}
            - {series: 'mesh_response_policy_working{instance="a",policy="shop/whole"}', values: '1x20'}
            - {series: 'mesh_compression_available{instance="a",coding="br"}', values: '0x20'}
            - {series: 'mesh_compression_available{instance="c",coding="br"}', values: '1x20'}
            - {series: 'mesh_responses_not_compressed_total{instance="b",reason="library"}', values: '0+5x20'}
            - {series: 'mesh_responses_not_compressed_total{instance="c",reason="memory"}', values: '0+5x20'}
          alert_rule_test:
            - eval_time: 15m
              alertname: MeshProblem
              exp_alerts:
                - exp_labels: {severity: critical, cluster: c, code: key_set_fetch, level: error}
                  exp_annotations: {summary: The mesh has the problem key_set_fetch, action: mesh-node top}
            - eval_time: 15m
              alertname: MeshResponsePolicyFails
              exp_alerts:
                - exp_labels: {severity: warning, policy: shop/pages}
                  exp_annotations:
                    summary: An error page or a target of the BackendTrafficPolicy shop/pages is missing or taken
                    action: mesh-node status
            - eval_time: 15m
              alertname: MeshCompressionLibraryMissing
              exp_alerts:
                - exp_labels: {severity: warning, instance: a}
                  exp_annotations: {summary: a lacks the library of a coding that it should compress with, action: mesh-node status}
                - exp_labels: {severity: warning, instance: b}
                  exp_annotations: {summary: b lacks the library of a coding that it should compress with, action: mesh-node status}
            - eval_time: 19m
              alertname: MeshSkipsCompression
              exp_alerts:
                - exp_labels: {severity: warning, instance: c, reason: memory}
                  exp_annotations:
                    summary: "c sends responses uncompressed: slow clients hold the memory of its encoders"
                    action: mesh-node top
            - eval_time: 15m
              alertname: MeshReleaseTakenBack
              exp_alerts:
                - exp_labels: {severity: warning, namespace: shop, service: new}
                  exp_annotations:
                    summary: The release of shop/new was rolled back
                    action: mesh-node rollout status new -n shop
            - eval_time: 15m
              alertname: MeshRefusesCalls
              exp_alerts:
                - exp_labels: {severity: warning, source: web, destination: db, reason: denied}
                  exp_annotations: {summary: The mesh refuses calls from web to db (denied), action: mesh-node explain --latest}
            - eval_time: 15m
              alertname: MeshConnectionsFail
              exp_alerts:
                - exp_labels: {severity: critical, destination_service: db}
                  exp_annotations: {summary: 100% of the TCP connections to db fail, action: mesh-node top}
            - eval_time: 15m
              alertname: MeshDiskFull
              exp_alerts:
                - exp_labels: {severity: critical, node: n2}
                  exp_annotations: {summary: The data directory of n2 is full or cannot be written, action: mesh-node check}
            - eval_time: 15m
              alertname: MeshNodeNotReady
              exp_alerts:
                - exp_labels: {severity: critical, node: n2}
                  exp_annotations: {summary: Node n2 runs and is not ready, action: mesh-node status}
            - eval_time: 15m
              alertname: MeshClockWrong
              exp_alerts:
                - exp_labels: {severity: warning, node: n2}
                  exp_annotations: {summary: The clock of n2 differs from Prometheus' by 1h 0m 0s, action: timedatectl}
            - {eval_time: 8m, alertname: MeshTrialDropped, exp_alerts: []}
            - eval_time: 15m
              alertname: MeshTrialDropped
              exp_alerts:
                - exp_labels: {severity: warning, cluster: c}
                  exp_annotations: {summary: A change of the configuration was tried and dropped, action: mesh-node trial list}
            - {eval_time: 4m, alertname: MeshNodeDown, exp_alerts: []}
            - eval_time: 8m
              alertname: MeshNodeDown
              exp_alerts:
                - exp_labels: {severity: critical, app: mesh-node, node: n2}
                  exp_annotations: {summary: Node n2 does not answer, action: mesh-node members}
            - {eval_time: 15m, alertname: MeshWithoutLeader, exp_alerts: []}
            - eval_time: 15m
              alertname: MeshConfigurationLags
              exp_alerts:
                - exp_labels: {severity: warning, cluster: c, node: n2}
                  exp_annotations: {summary: Node n2 is 2 revisions behind, action: mesh-node members}
            - eval_time: 15m
              alertname: MeshServiceFails
              exp_alerts:
                - exp_labels: {severity: critical, destination_service: reviews}
                  exp_annotations: {summary: 10% of the requests to reviews fail, action: mesh-node explain}
            - eval_time: 15m
              alertname: MeshServiceUnreachable
              exp_alerts:
                - exp_labels: {severity: warning, destination_service: reviews, response_flags: UH}
                  exp_annotations: {summary: Requests to reviews reach no application (UH), action: mesh-node explain}

      """
    try write(text, to: file)
    try check(["test", "rules", file])
  }
}

/// On the path, or where scripts/install/tools puts it.
private let promtool: String? = {
  let own = Repository.path(".build/tools/bin")
  let path = (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map(String.init)
  return (path + [own]).map { $0 + "/promtool" }.first { FileManager.default.isExecutableFile(atPath: $0) }
}()
