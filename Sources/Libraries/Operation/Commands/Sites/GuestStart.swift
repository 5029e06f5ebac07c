import AdminProtocol
import Cluster
import NodeSetup
import Primitives
import Sites

/// Sets this host up as a guest of the site that issued the token.
public struct GuestStart {
  private let token: SiteToken

  /// Returns nil if the text is not a site token.
  public init?(_ text: String) throws {
    guard SiteToken.word(in: text) != nil else { return nil }
    do { token = try SiteToken(parsing: text) } catch { throw CommandFailure(error.description) }
    guard token.guestExports != nil else {
      throw CommandFailure(
        "the token invites the whole cluster \(token.invited); on one of its nodes: mesh-node site join @FILE")
    }
  }

  /// Nil if the cluster file already exists and belongs to this guest.
  private func clusterFile(at path: String, _ arguments: Arguments, isInstalled: Bool) throws -> String? {
    if fileExists(path) {
      let file = try ClusterFile(readingFile: path)
      if file.cluster == token.invited, file.trustDomain == token.guestDomain { return nil }
      guard isInstalled, DepartedNode() != nil else {
        throw CommandFailure(
          "the token is for the guest \(token.invited), and \(path) is of cluster '\(file.cluster)'; a guest begins in a folder without one, or takes a token for its own name"
        )
      }
    }
    guard !arguments.flag("gateway"),
      ["second-address", "locality", "join", "listen"].allSatisfy({ arguments.value($0) == nil })
    else {
      throw UsageError("a guest takes only --node and --address; write anything else into \(path) afterwards")
    }
    return ClusterFile.text(
      guestOf: token, as: try arguments.value("node").map { try NodeName($0) } ?? token.invited,
      address: arguments.value("address") ?? "127.0.0.1", isInstalled: isInstalled)
  }

  /// Implements `join`, which runs the guest as the package's systemd service.
  func install(_ arguments: Arguments) async throws -> ExitStatus {
    let service = try SystemService(arguments)
    let text: String? = try clusterFile(at: InstalledNode.clusterFile, arguments, isInstalled: true)
    let present = text == nil ? try ClusterFile(readingFile: InstalledNode.clusterFile) : nil
    if let present { try NodeOptions(arguments).requireAgreement(with: present) }
    var status = present.flatMap(SystemService.statusOfHealthyMember)
    if status == nil { status = try await service.setUp(clusterFile: text) { $0.ready }.status }
    let file = try ClusterFile(readingFile: InstalledNode.clusterFile)
    _ = try AdminClient(of: file.nodeOfThisHost, in: file).call(
      AdminAPI.joinSite, SiteJoinRequest(token: token.text), timeout: .seconds(90))
    try show(status, as: arguments.format) { _ in
      ["this host is a guest of \(token.host), with the trust domain \(token.guestDomain); see: mesh-node site list"]
    }
    return .done
  }

  /// `start --token`: writes the files that the node needs.
  public func prepare(_ arguments: Arguments) throws {
    let path: String = try ClusterFile.path(arguments)
    if let text = try clusterFile(at: path, arguments, isInstalled: false) {
      let file = try ClusterFile(parsing: Array(text.utf8), path: path)
      if !fileExists(file.joinSecretPath) { try JoinSecret.create(at: file.joinSecretPath) }
      try replaceFile(path, with: Array(text.utf8), mode: 0o644)
      Terminal.line("wrote \(path); once it has joined, starts need no token: mesh-node start")
    }
  }
}
