import COpenSSL
import Glibc
import Synchronization

/// The host's CA certificates, shared by the TLS contexts that trust them.
///
/// Loading the certificates takes tens of milliseconds and most of a megabyte, which is too much to repeat for each of hundreds
/// of TLS upstreams. They are loaded again only when a new context is created after their file or directory has changed.
final class SystemAuthorities: @unchecked Sendable {
  private static let latest: Mutex<SystemAuthorities?> = Mutex(nil)

  let store: OpaquePointer
  private let stamps: [FileStamp]

  /// Nil if OpenSSL is out of memory.
  static var current: SystemAuthorities? {
    let file: String = setting(X509_get_default_cert_file_env(), or: X509_get_default_cert_file())
    // A store keeps what it has found in a directory, also after that file is removed.
    let directories: String = setting(X509_get_default_cert_dir_env(), or: X509_get_default_cert_dir())
    let stamps: [FileStamp] = ([file] + directories.split(separator: ":").map(String.init)).map(FileStamp.init)
    return latest.withLock { latest in
      if latest?.stamps != stamps { latest = SystemAuthorities(stamps) }
      return latest
    }
  }

  private static func setting(_ variable: UnsafePointer<CChar>, or byDefault: UnsafePointer<CChar>) -> String {
    getenv(variable).map { String(cString: $0) } ?? String(cString: byDefault)
  }

  private init?(_ stamps: [FileStamp]) {
    guard let store = X509_STORE_new() else { return nil }
    self.store = store
    self.stamps = stamps
    guard X509_STORE_set_default_paths(store) == 1 else { return nil }
  }

  deinit { X509_STORE_free(store) }
}
