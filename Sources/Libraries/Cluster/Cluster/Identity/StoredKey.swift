import Networking

/// Keys on disk: created exclusively, readable by their owner only.
enum StoredKey {
  /// For a key whose certificate can be issued again. `repair` tells of a damaged one that was replaced.
  static func loadOrMake(_ path: String) throws -> (key: PrivateKey, repair: String?) {
    guard fileExists(path) else { return (try make(path), nil) }
    if let key = try load(path) { return (key, nil) }
    let event = DamagedFile.setAside(path, because: "it holds no usable key")
    return (try make(path), "\(event); this node has made a new key")
  }

  /// Nil when the file is damaged. One that cannot be read now may be whole, so that is an error.
  static func load(_ path: String) throws -> PrivateKey? {
    do {
      let key = try PrivateKey(contentsOf: path)
      // A key with a changed byte may still parse, but then its signature does not verify.
      _ = try CertificateSigningRequest(der: CertificateSigningRequest.make(key: key).der)
      return key
    } catch CertificateError.file(let error) {
      throw FileError("\(error)")
    } catch {
      return nil
    }
  }

  static func make(_ path: String) throws -> PrivateKey {
    let key = PrivateKey.generate()
    try key.store(at: path)
    return key
  }
}
