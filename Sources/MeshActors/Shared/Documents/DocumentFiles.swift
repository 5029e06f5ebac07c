import Cluster
import Glibc
import Networking
import Primitives

/// Stores the last fetched copy of each document verbatim in a file, so that a node can start while the document's server is
/// down.
struct DocumentFiles: Sendable {
  private let directory: String
  private let bytesMax: Int

  /// - Parameter directory: where the files are stored. It is created with the first file.
  init(in directory: String, bytesMax: Int) {
    self.directory = directory
    self.bytesMax = bytesMax
  }

  /// The stored copy of a document and the time of its fetch; nil without one.
  func load(_ source: DocumentSource) throws(FileError) -> (document: [UInt8], unixSeconds: Int64)? {
    let path = path(of: source)
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    return (try readFile(path, bytesMax: bytesMax), Int64(status.st_mtim.tv_sec))
  }

  func keep(_ document: [UInt8], of source: DocumentSource) throws(FileError) {
    try createDirectories(directory)
    try replaceFile(path(of: source), with: document, mode: 0o600)
  }

  /// Updates the saved copy's timestamp after a fetch; false if there is no saved copy.
  func renew(_ source: DocumentSource) -> Bool { utimes(path(of: source), nil) == 0 }

  /// Removes the files of all other sources.
  func keepOnly(_ sources: some Collection<DocumentSource>) {
    let wanted = Set(sources.map(name))
    for name in fileNames(in: directory) where !wanted.contains(name) { unlink("\(directory)/\(name)") }
  }

  private func path(of source: DocumentSource) -> String { "\(directory)/\(name(of: source))" }

  /// Returns the name of a source's file. It is a hash, since a URL may be longer than a file name.
  private func name(of source: DocumentSource) -> String { "\(hexString(SHA256.hash(Array(source.description.utf8)))).json" }
}
