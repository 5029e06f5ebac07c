import Admin
import FeatureSupport
import MeshActors
import Networking
import Primitives
import Problems

/// Reports other programs on the ports of workloads, and of systemd units that are attached to the mesh but stopped.
actor StoppedUnitWatch: NodeComponent {
  private static let interval: Duration = .seconds(2)

  private let snapshots: SnapshotPublisher
  private let units: AttachedUnits
  private let workloads: LocalWorkloads
  private var strangers: [Problem] = []

  init(snapshots: SnapshotPublisher, units: AttachedUnits, workloads: LocalWorkloads) {
    self.workloads = workloads
    self.snapshots = snapshots
    self.units = units
  }

  nonisolated var startPhase: StartPhase { .established }

  func run() async {
    var before: [Problem] = []
    await Reconciler().run(after: Self.interval) {
      let stopped = await snapshots.serving?.stoppedUnits ?? []
      if !stopped.isEmpty, units.forgetDetached() { await snapshots.refresh() }
      let reported = await workloads.strangers.values.compactMap(\.address.port)
      let found = Self.strangers(at: units.withoutProcesses(besides: stopped), besides: reported)
      // Require two sightings: a running unit is unregistered for a second while its registering process restarts.
      strangers = found.filter(before.contains)
      before = found
      return .poll(Self.interval)
    }
  }

  func problems() async -> [Problem] {
    let atWorkloads = await workloads.strangers.sorted { $0.key < $1.key }.map { key, stranger in
      Problem(
        .strangerOnPort, "calls to workload \(key) are refused, because \(stranger)",
        remedy: "stop that program (sudo ss -tlpn); if it is the application, give run or attach --allow-user \(stranger.user)")
    }
    return strangers + atWorkloads
  }

  private static func strangers(at stopped: [StoppedUnit], besides reported: [UInt16]) -> [Problem] {
    guard !stopped.isEmpty else { return [] }
    let open = Set(ListeningSockets.ofThisHost.addresses.filter { $0.ip?.isLoopback == false }.compactMap(\.port))
      .subtracting(reported)
    return stopped.flatMap { unit in
      unit.ports.filter(open.contains).map { port in
        let effect =
          if unit.isRegistered {
            "it gets the calls that the unit's policies admit"
          } else if unit.closedPorts.contains(port) {
            "other hosts are refused there"
          } else {
            "other hosts reach it in plain text"
          }
        return Problem(.strangerOnPort, "\(unit.unit) does not run, and a program listens on its port \(port); \(effect)")
      }
    }
  }
}
