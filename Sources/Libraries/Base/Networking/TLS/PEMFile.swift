import COpenSSL
import Glibc
import Primitives

/// Size-limited access to key and certificate files, and PEM input and output for OpenSSL.
enum PEMFile {
  static func read(_ path: String) throws(CertificateError) -> [UInt8] {
    do { return try BoundedFile.read(path, shownAs: path, bytesMax: TLSLimits.pemBytesMax) } catch {
      throw CertificateError(error)
    }
  }

  /// Creates a file only its owner can read. It appears whole or not at all, and an existing one is never replaced.
  static func create(_ path: String, _ bytes: UnsafeRawBufferPointer) throws(SystemError) {
    let draft = "\(path).\(hexString(secureRandom(count: 8)))"
    let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .last("create \(path)") }
    defer { unlink(draft) }
    var failure: SystemError?
    var rest = bytes[...]
    while !rest.isEmpty, failure == nil {
      let count = Glibc.write(descriptor, UnsafeRawBufferPointer(rebasing: rest).baseAddress, rest.count)
      if count > 0 { rest = rest.dropFirst(count) } else if errno != EINTR { failure = .last("write \(path)") }
    }
    if failure == nil, fsync(descriptor) < 0 { failure = .last("write \(path)") }
    close(descriptor)
    if let failure { throw failure }
    guard link(draft, path) == 0 else { throw .last("create \(path)") }
    try syncDirectory(of: path)
  }

  /// Lends a read-only BIO over the blocks of one kind.
  static func withInput<Result>(
    _ saved: [UInt8], of kind: PEMText.Kind, _ body: (OpaquePointer) -> Result
  ) throws(CertificateError) -> Result? {
    let text = PEMText(saved)
    if let problem = text.problem(wanting: kind) { throw .unreadable(problem) }
    return text.text(of: kind).withUnsafeBytes { raw in
      guard raw.count <= Int(Int32.max), let bio = BIO_new_mem_buf(raw.baseAddress, Int32(raw.count)) else { return nil }
      defer { BIO_free(bio) }
      return body(bio)
    }
  }

  /// Calls `write` with a BIO, passes on its output and then wipes it. Returns nil unless `write` returns 1.
  static func withOutput<Result>(
    of write: (OpaquePointer) -> Int32, _ body: (UnsafeRawBufferPointer) -> Result
  ) -> Result? {
    guard let bio = BIO_new(BIO_s_secmem()) else { return nil }
    defer { BIO_free(bio) }
    guard write(bio) == 1 else {
      ERR_clear_error()
      return nil
    }
    var start: UnsafeMutablePointer<CChar>?
    let count = cossl_bio_bytes(bio, &start)
    return body(UnsafeRawBufferPointer(start: start, count: max(0, count)))
  }
}

extension ConfiguredFile {
  public static func pem(_ path: String) throws(CertificateError) -> [UInt8] {
    do { return try read(path, bytesMax: TLSLimits.pemBytesMax) } catch { throw CertificateError(error) }
  }
}

extension CertificateError {
  fileprivate init(_ error: FileReadError) {
    switch error {
    case .system(let error): self = .file(error)
    case .tooLarge(let path, let max): self = .tooLarge(path, bytesMax: max)
    case .forbidden(let path, let reason): self = .forbiddenFile(path, reason: reason)
    }
  }
}
