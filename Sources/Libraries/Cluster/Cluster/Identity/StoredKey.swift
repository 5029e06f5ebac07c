import Networking

/// Keys on disk: created exclusively, readable by their owner only.
enum StoredKey {
  /// Loads or creates a key whose certificate can be reissued. `repair` is a message if a damaged key was replaced.
  static func loadOrMake(_ path: String) throws -> (key: PrivateKey, repair: String?) {
    guard fileExists(path) else { return (try make(path), nil) }
    if let key = try load(path) { return (key, nil) }
    let event = DamagedFile.setAside(path, because: "it holds no usable key")
    return (try make(path), "\(event); this node has made a new key")
  }

  /// Returns nil if the file is corrupt. Throws if it cannot be read, since it may still be intact.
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
