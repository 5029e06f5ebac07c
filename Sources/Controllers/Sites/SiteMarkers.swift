import Cluster
import Glibc
import Primitives

/// Tells a border's replaced process, which follows the log no more, that a site was removed. It leaves an empty file for each
/// site, and whichever process runs the node by then deletes it; that works on a full disk, too.
struct SiteMarkers {
  private let directory: String
  private var left: [DNSLabel] = []
  private var known: Set<String>?

  init(in dataDirectory: String) { directory = "\(dataDirectory)/linked-sites" }

  /// In the process that is being replaced.
  mutating func leave(for sites: [DNSLabel]) throws(FileError) {
    if !sites.isEmpty { try createDirectories(directory) }
    for site in sites {
      try replaceFile("\(directory)/\(site)", with: [], mode: 0o600)
      left.append(site)
    }
  }

  /// In that process afterwards: each removed site, once.
  mutating func takeRemoved() -> [DNSLabel] {
    let removed: [DNSLabel] = left.filter { !fileExists("\(directory)/\($0)") }
    left.removeAll(where: removed.contains)
    return removed
  }

  /// In the running process.
  mutating func keepOnly(_ sites: Set<String>) {
    guard exchange(&known, with: sites) != sites else { return }
    for name in fileNames(in: directory) where !sites.contains(name) { unlink("\(directory)/\(name)") }
  }
}
