/// A node serves a revision, but could not write it to its disk.
package struct UnstoredRevision: Error, Codable {
  package let reason: String

  package init(reason: String) { self.reason = reason }
}
