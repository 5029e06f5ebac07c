import Primitives
import SnapshotModel

/// One place where an object reaches the host of a node.
public struct HostUse: Sendable, Hashable {
  public enum Kind: Sendable, Hashable {
    case file, socket, script
    /// An address or a name, which may lead to the node's host.
    case endpoint
    /// A port that a Sidecar leads calls to: nothing says that it is its workload's own.
    case localPort
    /// A ServiceEntry whose callers choose the address.
    case anyAddress
  }

  /// Stands for a refused file: none can lie below a device.
  public static let closedFile = "/dev/null/not-in-fileRoots"

  public let kind: Kind
  /// The path, address or name.
  public let target: String
  public let path: FieldPath

  /// The key of the cluster file that allows it.
  public var right: String {
    switch kind {
    case .file: "fileRoots"
    case .socket: "socketRoots"
    case .script: "scriptNamespaces"
    case .endpoint, .localPort, .anyAddress: "localEndpointNamespaces"
    }
  }

  /// Completes "the object …".
  public var act: String {
    let shown = target.prefix(ConfigLimits.shownPathBytesMax)
    return switch kind {
    case .file: "reads the file \(shown)"
    case .socket: "uses the socket \(shown)"
    case .script: "runs a Lua script inside the node"
    case .endpoint: "calls \(shown), which is local to a node"
    case .localPort: "leads calls to the port \(shown) of a node's host"
    case .anyAddress: "lets callers choose the address, also a local one"
    }
  }

  /// The remedy for a path that no root can allow.
  public var rewriting: String? {
    kind == .file || kind == .socket ? PathRoots.problem(of: target, mayBeAbstract: kind == .socket) : nil
  }

  /// The entry of the cluster file that allows just this.
  public func grant(in namespace: String) -> String {
    "\"\(right)\": [\(JSONText.quoted(kind == .file || kind == .socket ? target : namespace))]"
  }
}

extension ConfigLimits {
  /// Of a path in a message; `PATH_MAX` is 4096, and real ones are far shorter.
  static let shownPathBytesMax = 256
}

extension HostConfinement {
  /// The same under the root namespace that the mesh's settings name.
  public func under(meshSettings: MeshObject?) -> HostConfinement {
    var rules = self
    rules.rootNamespace = MeshConfiguration.of(meshSettings)?.rootNamespace ?? MeshConfiguration.key.namespace
    return rules
  }

  /// Judges by the text alone. The proxy judges the address that a name or a caller leads to when it connects.
  ///
  /// - Parameter nodeAddresses: count as local, too.
  public func allow(_ use: HostUse, in namespace: String, nodeAddresses: Set<[UInt8]> = []) -> Bool {
    guard confines(namespace) else { return true }
    switch use.kind {
    case .file: return use.target.hasPrefix("/") && grants.fileRoots.place(of: use.target, for: namespace) != nil
    case .socket: return grants.socketRoots.place(of: use.target, for: namespace) != nil
    case .script: return allowsScripts(in: namespace)
    case .localPort: return allowsLocalEndpoints(in: namespace)
    case .anyAddress: return true
    case .endpoint:
      if allowsLocalEndpoints(in: namespace) { return true }
      guard let address = AddressForm.parse(use.target) else {
        // RFC 6761 6.3
        return use.target.lowercased().split(separator: ".").last != "localhost"
      }
      return InwardAddress.kind(of: address) == nil && !nodeAddresses.contains(InwardAddress.embedded(in: address))
    }
  }

  /// Errors for the objects that a change writes, and warnings for those that it leaves as they are stored.
  ///
  /// - Parameter node: whose cluster file has the grants.
  public func findings(
    of changeSet: ChangeSet, over current: ConfigurationIndex, nodeAddresses: Set<[UInt8]>, node: String
  ) -> [Finding] {
    guard confinesAny else { return [] }
    let key = MeshConfiguration.key
    let rules = under(meshSettings: changeSet.objects.first { $0.key == key } ?? current[key]?.object)
    let found = changeSet.objects.filter { confines($0.key.namespace) }.flatMap { object -> [Finding] in
      let namespace = object.key.namespace
      let place = changeSet.places[object.key]
      let refused = object.hostUses.filter { !rules.allow($0, in: namespace, nodeAddresses: nodeAddresses) }
      return refused.prefix(ConfigLimits.findingsMax).map { use in
        let whose = isHardened ? "in a hardened cluster" : "in the namespace of a team"
        let instead = use.kind == .file && object.extensionFilters.isEmpty ? "name a Secret by credentialName, or " : ""
        return Finding(
          severity: current[object.key]?.object == object ? .warning : .error, code: Finding.Code.hostAccess,
          source: place?.source ?? "", position: place?.document.position(of: use.path), object: object.key.description,
          path: use.path, reason: "\(use.act); \(whose) that needs \(use.right)",
          hint: use.rewriting
            ?? "\(instead)have \(use.grant(in: namespace)) added to the cluster file of every node (\(node) lacks it)")
      }
    }
    return Array(
      (found.filter { $0.severity == .error } + found.filter { $0.severity != .error }).prefix(ConfigLimits.findingsMax))
  }
}
