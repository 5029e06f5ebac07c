import Cluster
import Glibc

/// A border's replaced process of version 0.2 cannot follow changes. It has left an empty file for each site, and ends the site's
/// links when that file goes.
struct SiteMarkers {
  private let directory: String
  private var known: Set<String>?

  init(in dataDirectory: String) { directory = "\(dataDirectory)/linked-sites" }

  mutating func keepOnly(_ sites: Set<String>) {
    guard exchange(&known, with: sites) != sites else { return }
    for name in fileNames(in: directory) where !sites.contains(name) { unlink("\(directory)/\(name)") }
  }
}
