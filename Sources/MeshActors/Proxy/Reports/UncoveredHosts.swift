import MeshCompiler
import MeshObjects
import Networking
import Primitives
import SnapshotModel

extension GatewayListener {
  /// A longer list of names would bury the remedy in the message.
  private static let namesShownMax: Int = 5

  /// A warning about the hosts that its certificates do not name, so that clients refuse the handshake.
  ///
  /// - Parameter files: the certificates that are given as files. Only the gateway's own node has them.
  package func uncoveredHosts(files: TLSFiles = TLSFiles()) -> Finding? {
    let chains = (role.terminated?.sources ?? []).compactMap { source -> [UInt8]? in
      switch source {
      case .material(let chain, _): chain
      case .files(let path, _): try? files.pem(path)
      case .workload, .missing: nil
      }
    }
    let names = chains.compactMap { try? Certificate.parse(pem: $0).first }.flatMap(\.hostNames)
    let routed = table.ports.flatMap(\.virtualHosts).flatMap(\.domains)
    let missing = (routed.isEmpty ? serverNames.map(\.text) : routed).filter { host in
      !AddressForm.isAddress(host) && !names.contains { Self.name($0, covers: host) }
    }
    guard !names.isEmpty, !missing.isEmpty, let key = keys.first else { return nil }
    func list(_ all: [String]) -> String { all.sorted().prefix(Self.namesShownMax).joined(separator: ", ") }
    return Finding(
      severity: .warning, code: Finding.Code.invalidGatewayCredential, object: IngressRules.origin(of: key).description,
      path: .spec,
      reason: "clients refuse the certificate at port \(port), because it is for \(list(names)) and not for \(list(missing))",
      hint: "use a certificate that names these hosts")
  }

  /// A certificate's wildcard stands for one label. For a wildcard host, any name within it will do.
  private static func name(_ name: String, covers host: String) -> Bool {
    host.hasPrefix("*") ? HostName.covers(host, name) : name == host || name == "*" + host.drop { $0 != "." }
  }
}

extension Certificate {
  /// The certificate's host names in lower case. Without SANs, some clients still accept the common name.
  package var hostNames: [String] {
    (dnsNames.isEmpty ? commonNames : dnsNames).map { String(decoding: $0, as: UTF8.self).lowercased() }
  }
}
