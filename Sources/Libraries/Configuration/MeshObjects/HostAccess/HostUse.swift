import Primitives
import SnapshotModel

/// One use of a node's host resources, such as a file or a local address, by a configuration object.
public struct HostUse: Sendable, Hashable {
  public enum Kind: Sendable, Hashable {
    case file, socket, script
    /// An endpoint address or DNS name, which may resolve to the node's own host.
    case endpoint
    /// A local port that a Sidecar forwards calls to, which might not belong to its own workload.
    case localPort
    /// A ServiceEntry whose callers choose the address.
    case anyAddress
  }

  /// The path substituted for a forbidden file. It cannot exist, because `/dev/null` is not a directory.
  public static let closedFile = "/dev/null/not-in-fileRoots"

  public let kind: Kind
  /// The path, address or name.
  public let target: String
  public let path: FieldPath

  /// The permission that covers this use.
  public func permission(in namespace: String) -> HostPermission {
    switch kind {
    case .file: HostPermission(.fileRoots, in: namespace, path: target)
    case .socket: HostPermission(.socketRoots, in: namespace, path: target)
    case .script: HostPermission(.scriptNamespaces, in: namespace)
    case .endpoint, .localPort, .anyAddress: HostPermission(.localEndpointNamespaces, in: namespace)
    }
  }

  /// A description of the access for error messages, phrased to follow "the object".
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

  /// Explains why the path must be rewritten, if it is malformed so that no allowed directory could contain it.
  public var rewriting: String? {
    kind == .file || kind == .socket ? PathRoots.problem(of: target, mayBeAbstract: kind == .socket) : nil
  }

  /// Returns the cluster file entry that would permit exactly this access.
  public func grant(in namespace: String) -> String { permission(in: namespace).grant }
}

extension HostPermission {
  /// The entry of the cluster file that permits the same.
  public var grant: String {
    "\"\(setting.rawValue)\": [\(JSONText.quoted(setting == .fileRoots || setting == .socketRoots ? path : namespace))]"
  }

  /// What it permits, phrased to follow "may".
  public var act: String {
    let shown = path.prefix(ConfigLimits.shownPathBytesMax)
    return switch setting {
    case .fileRoots: "read the file \(shown)"
    case .socketRoots: "use the socket \(shown)"
    case .scriptNamespaces: "run Lua scripts inside the node"
    case .localEndpointNamespaces: "have endpoints that lead to a node's own host"
    }
  }
}

extension ConfigLimits {
  /// The most bytes of a path to show in a message. `PATH_MAX` is 4096, but real paths are far shorter.
  static let shownPathBytesMax = 256
}

extension HostConfinement {
  /// Returns this confinement with the root namespace from the mesh's settings.
  public func under(meshSettings: MeshObject?) -> HostConfinement {
    var rules = self
    rules.rootNamespace = MeshConfiguration.of(meshSettings)?.rootNamespace ?? MeshConfiguration.key.namespace
    return rules
  }

  /// Checks only the configured text. The proxy checks the resolved address when it connects.
  ///
  /// - Parameter nodeAddresses: the nodes' own addresses, which also count as local endpoints.
  public func allow(_ use: HostUse, in namespace: String, nodeAddresses: Set<[UInt8]> = []) -> Bool {
    switch use.kind {
    case .file, .socket, .script, .localPort: return allows(use.permission(in: namespace))
    case .anyAddress: return true
    case .endpoint:
      if allowsLocalEndpoints(in: namespace) { return true }
      guard let address = AddressForm.parse(use.target) else {
        // Names under `localhost` resolve to loopback (RFC 6761 6.3).
        return use.target.lowercased().split(separator: ".").last != "localhost"
      }
      let leadsIntoHost: Bool = InwardAddress.kind(of: address) != nil
      return !leadsIntoHost && !nodeAddresses.contains(InwardAddress.embedded(in: address))
    }
  }

  /// Reports forbidden host access: as errors in the objects that a change writes, and as warnings in unchanged ones.
  ///
  /// - Parameter node: the name of the node whose cluster file is checked, for the hint.
  public func findings(
    of changeSet: ChangeSet, over current: ConfigurationIndex, nodeAddresses: Set<[UInt8]>, node: String
  ) -> [Finding] {
    let key = MeshConfiguration.key
    let rules = under(meshSettings: changeSet.objects.first { $0.key == key } ?? current[key]?.object)
    let found = changeSet.objects.flatMap { object -> [Finding] in
      let namespace = object.key.namespace
      let place = changeSet.places[object.key]
      let refused = object.hostUses.filter { !rules.allow($0, in: namespace, nodeAddresses: nodeAddresses) }
      return refused.prefix(ConfigLimits.findingsMax).map { use in
        let instead = use.kind == .file && object.extensionFilters.isEmpty ? "name a Secret by credentialName, or " : ""
        return Finding(
          severity: current[object.key]?.object == object ? .warning : .error, code: Finding.Code.hostAccess,
          source: place?.source ?? "", position: place?.document.position(of: use.path), object: object.key.description,
          path: use.path, reason: "\(use.act); that needs \(use.permission(in: namespace).setting.rawValue)",
          hint: use.rewriting
            ?? "\(instead)have \(use.grant(in: namespace)) added to the cluster file of every node (\(node) lacks it)")
      }
    }
    let errorsFirst: [Finding] = found.filter { $0.severity == .error } + found.filter { $0.severity != .error }
    return Array(errorsFirst.prefix(ConfigLimits.findingsMax))
  }
}
