import Cluster
import Consensus
import Glibc
import Networking
import NodeSetup
import Primitives
import SnapshotModel
import Transport

/// Restores a cluster from a backup, or recovers one that has lost its quorum. The node must be stopped.
public enum NodeRecovery {
  /// How long a surviving node may still report a leader after that leader has died.
  private static let leaderMemorySeconds: UInt32 = 5

  /// A summary of a backup, or of the state restored from it.
  public struct Restored: Codable, Sendable {
    public var cluster: String
    public var fromCluster: String
    public var node: String
    public var takenAt: String
    public var takenBy: String
    public var revision: UInt64
    public var objects: Int
    public var revisions: Int
    public var serviceAddresses: Int
    /// The cluster-wide settings that the restored cluster stores. They hold even where its cluster file has the default.
    public var settings: [String: UInt64]
    /// The Secrets that the join secret could not decrypt, and that stay unreadable.
    public var unopenedSecrets: [String]
  }

  /// Begins a new cluster with what a backup holds, in the empty data directory of its first node.
  public static func restore(_ source: RestoreSource, file: ClusterFile, node: ClusterFile.Node) throws(StartFailure)
    -> Restored
  {
    let directory = file.dataDirectory(of: node)
    let backup = source.backup
    do {
      guard backup.cluster != file.cluster.string else {
        throw StartFailure(
          """
          the restored cluster needs a name of its own, so that no node of the old one joins it by mistake: \
          change "cluster" in \(file.path), for example to "\(source.nextName)", and give that file to every host
          """)
      }
      guard isEmpty(directory) else {
        throw StartFailure("\(directory) is not empty: restore writes a new node only; move the directory away first")
      }
      let secret = try JoinSecret(path: file.joinSecretPath)
      let (state, unopened) = source.state(for: file, on: node.name, secret: secret)
      try createDirectories(directory)
      try OfflineRecovery.begin(state, directory: directory, cluster: file.cluster.string, node: node.name)
      return Restored(
        cluster: file.cluster.string, fromCluster: backup.cluster, node: node.name.string,
        takenAt: UTCTime.text(milliseconds: backup.milliseconds), takenBy: backup.node, revision: state.revision.number,
        objects: state.objects.count, revisions: state.revisions.all.count,
        serviceAddresses: state.addresses.count { PortRecord(name: $0.key) == nil },
        settings: ClusterSettings.Key.allCases.reduce(into: [:]) { $0["\($1)"] = state.settings[$1] },
        unopenedSecrets: unopened)
    } catch let error as StartFailure {
      throw error
    } catch {
      throw StartFailure("\(error)")
    }
  }

  /// Whether the directory is empty apart from files that users put there.
  static func isEmpty(_ directory: String) -> Bool {
    !["raft.db", "raft.initialised", "local.db", "pki", "node.json"].contains { fileExists("\(directory)/\($0)") }
  }

  /// The result of a quorum recovery or its dry run, including the position of the node's Raft log.
  public struct Recovered: Codable, Sendable {
    public var node: String
    public var lastIndex: UInt64
    public var lastTerm: UInt64
    public var formerVoters: [String]
    public var lacksEntries: Bool
    /// Whether the node was made the only voter; false if nothing was written yet.
    public var isOnlyVoter: Bool
    /// The revision that the recovery keeps.
    public var revision: UInt64
    /// The revisions of the other control nodes that have answered.
    public var survivors: [String: UInt64]
    /// The other control nodes that have not responded.
    public var unanswered: [String]
    /// A leader that some surviving node is still in contact with.
    public var leader: String?
    public var shutOut: [String]
  }

  /// Asks the other control nodes for their states and their leader, over links made with this stopped node's credentials.
  private static func ask(
    _ others: Set<NodeName>, by node: ClusterFile.Node, of file: ClusterFile, knowing state: ControlState
  ) throws -> SurvivorSurvey.Result {
    let node = NodePlacement(of: node, in: file).node
    let pki = "\(file.dataDirectory(of: node))/pki"
    let clock = WallClock.system
    let authority = try NodeCA(
      directory: pki, trustDomain: file.trustDomain, node: node.name, now: clock.seconds, lifetime: file.certificates.authority)
    let identity = try NodeIdentity(
      directory: pki, authority: authority, node: node.name, now: clock.seconds, lifetime: file.certificates.node)
    let trust = try state.trustBundle(
      of: node.name, own: authority.certificate, trustDomain: file.trustDomain,
      operatorRoots: OperatorRoots(in: pki).certificates)
    let peers: [NodeName: SocketAddress] = others.reduce(into: [:]) { peers, name in
      let host = state.nodes[name]?.address ?? file.nodes.first { $0.name == name }?.dialledAddress
      peers[name] = host.flatMap { SocketAddress(endpoint: $0, port: file.ports.link) }
    }
    return try SurvivorSurvey().ask(
      peers, as: LocalNode(node, of: file, incarnation: clock.milliseconds()), LinkCredentials(identity, authority, trust),
      keys: MemberKeys(authority: authority.key, shared: []))
  }

  /// Makes a node the only voter of its cluster, or, without `confirmed`, says what that would keep.
  public static func recoverQuorum(
    file: ClusterFile, node: ClusterFile.Node, confirmed: Bool
  ) throws(StartFailure) -> Recovered {
    let directory = file.dataDirectory(of: node)
    guard fileExists("\(directory)/raft.initialised") else {
      throw StartFailure(
        "\(directory) is not the data directory of a node; run this on the host of a control node that survived")
    }
    if let mark = FencingReason(markedIn: directory)?.mark {
      throw StartFailure(
        "the cluster has shut \(node.name) out, as \(directory)/\(mark) says; to recover from it all the same, delete that file"
      )
    }
    do {
      let cluster = file.cluster.string
      let (log, applied) = try OfflineRecovery.read(directory: directory, cluster: cluster, node: node.name)
      let own = try QuorumRecovery(log: log, states: applied.map { [$0] } ?? []).newest
      guard own.hasHistory, !own.rights.isWorker(node.name) else {
        throw StartFailure(
          "\(node.name) is a worker node, or has never had the cluster's state; run this on a control node that has")
      }
      let others = own.trust.nodes.filter { $0 != node.name && !own.rights.isWorker($0) && own.desiredState(of: $0) != .gone }
      var survey = try ask(others, by: node, of: file, knowing: own)
      if survey.leader != nil {
        // That leader may have died just now, so ask again when the survivors would have noticed.
        sleep(leaderMemorySeconds)
        survey = try ask(others, by: node, of: file, knowing: own)
      }
      if let refusal = survey.objection { throw StartFailure("\(node.name) cannot recover the cluster: \(refusal)") }
      if confirmed, let leader = survey.leader {
        throw StartFailure(
          "\(leader) leads the cluster and has a majority, so there is nothing to recover: start \(node.name)")
      }
      let recovery = try QuorumRecovery(log: log, states: [own] + survey.states.values)
      let answered = Set(survey.states.keys)
      if confirmed {
        try OfflineRecovery.replaceHistory(
          by: recovery.state(of: node.name, answered: answered), directory: directory, cluster: cluster, node: node.name)
      }
      return Recovered(
        node: node.name.string, lastIndex: own.applied.index.number, lastTerm: own.applied.term.number,
        formerVoters: recovery.newest.configuration.voters.map(\.string), lacksEntries: log.healUntil != nil,
        isOnlyVoter: confirmed,
        revision: recovery.newest.revision.number,
        survivors: survey.states.reduce(into: [:]) { $0[$1.key.string] = $1.value.revision.number },
        unanswered: others.subtracting(survey.states.keys).sorted().map(\.string), leader: survey.leader?.string,
        shutOut: recovery.formerVoters(besides: node.name, answered: answered).map(\.string))
    } catch let error as StartFailure {
      throw error
    } catch {
      throw StartFailure("\(error)")
    }
  }
}
