import Cluster
import Consensus
import HTTPCodec
import Inspection
import Membership
import MeshActors
import Primitives
import Problems
import Telemetry
import TrialControl

/// The state of the mesh, for the line on top of each view.
struct MeshSummary: Encodable {
  struct Problem: Encodable {
    var level: Int
    var since: UInt64
    var text: String
    var link: String
    var service: String?
    var code: String
    var remedy: String?
    var consequences: [Problem]

    init(_ problem: MeshProblem) {
      level = problem.level.rawValue
      since = problem.since
      text = problem.text
      link = problem.link
      service = problem.service
      code = problem.code.rawValue
      remedy = problem.remedy
      consequences = problem.consequences.map(Problem.init)
    }
  }

  var node: String
  var cluster: String
  var revision: UInt64
  /// Changes whenever the response of the `shape` endpoint changes.
  var shape: UInt32
  /// Causes come before their consequences.
  var problems: [Problem]
  var services: Int
  var nodes: Int
  /// Requests a second that come into the mesh.
  var rate: Double
  var isReadOnly: Bool
  /// The configuration trial that is running or was just rolled back.
  var trial: String?
}

/// Shows the map of services and the traffic between them, all from one moment.
struct MapPanel {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let overviewCache: OverviewCache
  let trialNotes: TrialNotes

  func now(isReadOnly: Bool) async -> MeshSummary {
    let overview = await overviewCache.overview()
    let view = cluster.view
    return MeshSummary(
      node: settings.name.string, cluster: settings.cluster.string, revision: view.control.revision.number,
      shape: overview.shape,
      problems: overview.health.problems.map(MeshSummary.Problem.init),
      services: overview.graph.services.count { $0.party.kind == .service },
      nodes: view.members.count { $0.state != .left }, rate: DashboardTable.short(overview.graph.incomingRate),
      isReadOnly: isReadOnly, trial: trialNotes.news)
  }

  /// Returns the graph's structure. Each of `services` has namespace, name, kind (`service`, `gateway` or `outside`), versions
  /// and, for a node's address, that node. Each of `calls` has two indices into `services`: from and to.
  func shape() async -> HTTPResponse {
    let overview = await overviewCache.overview()
    let hosts = MemberHosts(cluster.view)
    var table = DashboardTable(shape: overview.shape)
    table.list(named: "services") { table in
      for service in overview.graph.services {
        table.list { row in
          row.text(service.party.namespace)
          row.text(service.party.name)
          row.text("\(service.party.kind)")
          // A service without versions is shown with one unnamed version.
          row.list { list in
            for version in service.versions.isEmpty ? [""] : service.versions.map(\.name) { list.text(version) }
          }
          if let host = hosts.node(of: service.party) { row.text(host) }
        }
      }
    }
    table.list(named: "calls") { table in
      for line in overview.graph.lines {
        table.list { row in
          row.whole(line.from)
          row.whole(line.to)
        }
      }
    }
    return table.response
  }

  /// Returns the graph's metrics, in the order of `shape()`.
  ///
  /// The response has three lists, whose rows contain:
  /// - `calls`: requests per second, failure percentage, p99 in ms, encryption and health level. Encryption is 0 for some
  ///   plaintext, 1 for TLS to an external server, and otherwise 2.
  /// - `services`: health level, requests per second, failure percentage, p99, responding endpoints, all endpoints, and the
  ///   percentage of each version. If some endpoints are down, both endpoint counts follow for each version.
  /// - `refusals`: caller, service, reason, detail, and the counts for the last minute and the last 15 minutes.
  func numbers() async -> HTTPResponse {
    let overview = await overviewCache.overview()
    let graph = overview.graph
    let health = overview.health
    var table = DashboardTable(shape: overview.shape)
    table.list(named: "calls") { table in
      for (line, level) in zip(graph.lines, health.lines) {
        table.list { row in
          row.add(line.flow)
          let protection = if line.isTLS { 1 } else if line.isOpen { 0 } else { 2 }
          row.whole(protection)
          row.whole(level.rawValue)
        }
      }
    }
    table.list(named: "services") { table in
      for (index, service) in graph.services.enumerated() {
        table.list { row in
          row.whole(health.services[index].rawValue)
          row.add(service.flow)
          row.whole(service.endpointsUp)
          row.whole(service.endpoints)
          row.list { list in
            for share in service.versions.isEmpty ? [100] : graph.shares(of: index) { list.number(share) }
          }
          if service.endpointsUp < service.endpoints { row.addEndpoints(of: service, overview.endpoints) }
        }
      }
    }
    table.list(named: "refusals") { table in for refusal in overview.traffic.refusals { table.add(refusal) } }
    return table.response
  }
}

extension DashboardTable {
  fileprivate mutating func add(_ flow: CallFlow) {
    number(flow.rate)
    number(flow.numbers.failedShare * 100)
    number(flow.p99)
  }

  fileprivate mutating func addEndpoints(of service: MeshGraph.Service, _ endpoints: ServiceEndpoints) {
    list { versions in
      for version in service.versions {
        versions.list { pair in
          pair.whole(version.endpointsUp)
          pair.whole(endpoints.count(of: service.party.id, version: version.name))
        }
      }
    }
  }

  fileprivate mutating func add(_ refusal: RecentRefusal) {
    list { row in
      for text in [refusal.call.caller.id, refusal.call.service.id, refusal.call.reason.rawValue, refusal.detail] {
        row.text(text)
      }
      for count in [refusal.lastMinute, refusal.count] { row.whole(Int(clamping: count)) }
    }
  }
}
