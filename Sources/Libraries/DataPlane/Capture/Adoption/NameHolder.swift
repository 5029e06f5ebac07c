import Primitives

/// A workload that has a name in the mesh, or a service that the mesh remembers without workloads.
public struct NameHolder: Sendable {
  public let name: String
  public let namespace: String
  /// Nil for a remembered service, such as that of a stopped unit.
  public let node: String?
  /// False for a workload that only makes calls.
  public let isServer: Bool

  public init(_ name: String, in namespace: String, on node: String?, isServer: Bool = true) {
    self.name = name
    self.namespace = namespace
    self.node = node
    self.isServer = isServer
  }
}

/// Two unrelated databases under one name would each get half of the writes. So a name that is taken from a unit, a container or
/// a project must be free. These functions list what has the name already, and return nil if it is free.
extension [NameHolder] {
  public func rivals(of name: String, in namespace: String) -> String? {
    filter { $0.namespace == namespace && $0.name == name && $0.isServer }.listing
  }

  /// A project's containers may open a port at any time, so workloads without one count too.
  ///
  /// - Parameter names: empty for a project without containers yet, which may get any name.
  public func rivals(ofProjectWith names: Set<String>, in namespace: String) -> String? {
    filter { $0.namespace == namespace && (names.isEmpty || names.contains($0.name)) }.listing
  }

  private var listing: String? {
    let words: [String] = map { holder in holder.name + (holder.node.map { " on \($0)" } ?? " (stopped)") }
    return isEmpty ? nil : AdoptionPlanner.list(Set(words).sorted())
  }
}
