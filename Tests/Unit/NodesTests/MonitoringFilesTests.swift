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
    let text = """
      rule_files: [\(Self.folder)/alerts.yml]
      evaluation_interval: 1m
      tests:
        - interval: 1m
          input_series:
            - {series: 'up{app="mesh-node",node="n1"}', values: '1x20'}
            - {series: 'up{app="mesh-node",node="n2"}', values: '1x5 0x15'}
            - {series: 'mesh_problems{cluster="c",node="n2",code="key_set_fetch",level="error"}', values: '1x20'}
            - {series: 'mesh_problems{service="shop/api",node="n3",code="service_failing",level="error"}', values: '1x20'}
            - {series: 'mesh_problems{service="shop/job",code="no_endpoint",level="error"}', values: '_x13 1 1 stale'}
            - {series: 'mesh_problems{code="site_link",level="warning"}', values: '1x20'}
            - {series: 'mesh_problems{service="shop/search",code="service_slow",level="warning"}', values: '1x20'}
            - {series: 'mesh_node_ready{node="n1"}', values: '1x20'}
            - {series: 'mesh_node_ready{node="n2"}', values: '0x20'}
            - {series: 'mesh_time_seconds{node="n1"}', values: '1+60x20'}
            - {series: 'mesh_time_seconds{node="n2"}', values: '3600+60x20'}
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
                - exp_labels: {severity: critical, cluster: c, code: key_set_fetch, level: error, node: n2}
                  exp_annotations: {summary: The mesh has the problem key_set_fetch on n2, action: mesh-node top}
                - exp_labels: {severity: critical, code: service_failing, level: error, service: shop/api, node: n3}
                  exp_annotations: {summary: shop/api has the problem service_failing on n3, action: mesh-node top}
                - exp_labels: {severity: warning, code: site_link, level: warning}
                  exp_annotations: {summary: The mesh has the problem site_link, action: mesh-node top}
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

      """
    try write(text, to: file)
    try check(["test", "rules", file])
  }

  @Test func `a lost quorum notifies once, and a role without a holder only beside a quorum`() throws {
    let directory = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let file = directory + "/rules.yml"
    let text = """
      rule_files: [\(Self.folder)/alerts.yml]
      evaluation_interval: 1m
      tests:
        - interval: 1m
          input_series:
            - {series: 'mesh_problems{cluster="lost",code="no_quorum",level="error"}', values: '1x20'}
            - {series: 'mesh_role_held{cluster="lost",role="configuration"}', values: '0x20'}
            - {series: 'mesh_role_held{cluster="whole",role="configuration"}', values: '0x20'}
          promql_expr_test:
            - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
              eval_time: 15m
              exp_samples:
                - {labels: '{alertname="MeshProblem",cluster="lost"}', value: 1}
                - {labels: '{alertname="MeshRoleWithoutHolder",cluster="whole"}', value: 1}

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
