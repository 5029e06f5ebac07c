import Cluster
import Glibc

/// Marker files for a replaced border process of version 0.2, which cannot receive updates. It leaves an empty file per site, and
/// closes that site's links when the file is deleted.
struct SiteMarkers {
  private let directory: String
  private var known: Set<String>?

  init(in dataDirectory: String) { directory = "\(dataDirectory)/linked-sites" }

  mutating func keepOnly(_ sites: Set<String>) {
    guard exchange(&known, with: sites) != sites else { return }
    for name in fileNames(in: directory) where !sites.contains(name) { unlink("\(directory)/\(name)") }
  }
}
