import Admin
import Cluster
import Consensus
import MeshActors
import Primitives
import Telemetry
import Trials

/// Connects a node to the trials of the configuration. Without a trial it has no timer.
struct TrialDuties {
  let node: NodeRuntime

  private var records: TrialRecords { TrialRecords(node.cluster.view.control) }

  func run() async {
    let witness = TrialParticipant(
      cluster: node.cluster, snapshots: node.snapshots, traffic: node.ownTraffic,
      trouble: { await node.reasonsNotReady.first },
      follow: { [keySets = node.keySets, modules = node.modules, snapshots = node.snapshots] in
        await keySets.follow(snapshots)
        await modules.want(snapshots.modules)
      })
    let court = TrialController(cluster: node.cluster, system: node.system, clock: node.parts.clock, report: report)
    await node.ownTraffic.use(trialAnswers: { await witness.answer($0) })
    var beginning: LogIndex?
    var duty: Task<Void, Never>?
    for await _ in node.cluster.changes(of: [.auxiliary, .objects]) where records.beginning != beginning {
      duty?.cancel()
      await duty?.value
      let current = records
      beginning = current.beginning
      duty = current.running.map { trial in
        Task {
          async let presiding: Void = court.preside(over: trial)
          await witness.attend(trial)
          await presiding
        }
      }
    }
    duty?.cancel()
  }

  private var report: TrialController.Report {
    { [log = node.log, audit = node.parts.audit] status, promotion in
      if promotion == nil { log.warning(status.sentence) } else { log.info(status.sentence) }
      let tellAuthor: @Sendable (inout AuditLine) -> Void = { $0.add("reported_user", status.author) }
      audit?.note(promotion == nil ? "drop" : "promote", of: status, tellAuthor)
      if let promotion { audit?.note(promotion.change, promotion.reply, tellAuthor) }
    }
  }

  /// For `status`.
  func notes() async -> [String] {
    guard let running = records.runningStatus else { return [] }
    let serves = await node.snapshots.serving?.trial == running.number
    return ["\(running.sentence); this node \(serves ? "serves" : "does not serve") that change"]
  }

  func metrics() async -> [MetricFamily] {
    let last = records.statuses.last
    func gauge(_ isOn: Bool) -> [MetricSeries] { [MetricSeries(labelValues: [], value: .number(isOn ? 1 : 0))] }
    return [
      MetricFamily(
        name: "mesh_trial_running", help: "1 while the cluster has a trial of the configuration.", kind: .gauge, labelNames: [],
        series: gauge(last?.phase == .running)),
      MetricFamily(
        name: "mesh_trial_served", help: "1 while this node serves a change on trial.", kind: .gauge, labelNames: [],
        series: gauge(await node.snapshots.serving?.trial != nil)),
      MetricFamily(
        name: "mesh_trials_total", help: "The cluster's trials of the configuration that have ended.", kind: .counter,
        labelNames: ["outcome"],
        series: [TrialStatus.Phase.promoted, .dropped, .aborted].map {
          MetricSeries(labelValues: ["\($0)"], value: .number(Double(last?.total(of: $0) ?? 0)))
        }),
    ]
  }
}
