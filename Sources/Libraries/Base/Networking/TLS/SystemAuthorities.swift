import COpenSSL
import Glibc
import Synchronization

/// The host's CA certificates, shared by the TLS contexts that trust them.
///
/// Loading the certificates takes tens of milliseconds and most of a megabyte, which is too much to repeat for each of hundreds
/// of TLS upstreams. They are loaded again only when a new context is created after their file has changed.
final class SystemAuthorities: @unchecked Sendable {
  private static let latest: Mutex<SystemAuthorities?> = Mutex(nil)

  let store: OpaquePointer
  private let stamp: FileStamp

  /// Nil if OpenSSL is out of memory.
  static var current: SystemAuthorities? {
    let path: UnsafePointer<CChar> =
      getenv(X509_get_default_cert_file_env()).map { UnsafePointer($0) } ?? X509_get_default_cert_file()
    let stamp = FileStamp(path: String(cString: path))
    return latest.withLock { latest in
      if latest?.stamp != stamp { latest = SystemAuthorities(stamp) }
      return latest
    }
  }

  private init?(_ stamp: FileStamp) {
    guard let store = X509_STORE_new() else { return nil }
    self.store = store
    self.stamp = stamp
    guard X509_STORE_set_default_paths(store) == 1 else { return nil }
  }

  deinit { X509_STORE_free(store) }
}
