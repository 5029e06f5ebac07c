import Primitives
import SnapshotModel

extension HostGrants {
  init(of object: inout ClusterFileObject) throws(ClusterFileError) {
    self.init()
    let files = try object.optionalStrings("fileRoots") ?? []
    let sockets = try object.optionalStrings("socketRoots") ?? []
    let scripts = try object.optionalStrings("scriptNamespaces") ?? []
    let endpoints = try object.optionalStrings("localEndpointNamespaces") ?? []
    for (key, roots) in [("fileRoots", files), ("socketRoots", sockets)] {
      guard roots.count <= FileLimits.rootsMax else { throw object.problem(key, "at most \(FileLimits.rootsMax)") }
      for root in roots {
        guard let problem = PathRoots.problem(of: root, mayBeAbstract: key == "socketRoots") else { continue }
        throw object.problem(key, "\(JSONText.quoted(root)): \(problem)")
      }
    }
    for (key, names) in [("scriptNamespaces", scripts), ("localEndpointNamespaces", endpoints)] {
      guard let wrong = names.first(where: { $0 != Self.everyNamespace && (try? DNSLabel($0)) == nil }) else { continue }
      throw object.problem(key, "\(JSONText.quoted(wrong)) is neither a namespace nor \"\(Self.everyNamespace)\"")
    }
    fileRoots = PathRoots(files)
    socketRoots = PathRoots(sockets)
    scriptNamespaces = Set(scripts)
    localEndpointNamespaces = Set(endpoints)
  }
}

extension FileLimits {
  /// The most entries in `fileRoots` or `socketRoots`, since each path in an object is compared with all of them.
  static let rootsMax = 1024
}
