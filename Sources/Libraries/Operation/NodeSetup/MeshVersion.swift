import AdminProtocol
import COpenSSL
import CSQLite
import Consensus
import Primitives
import Transport

/// The program's version, raised with each release and each new data format. The link protocol is versioned separately.
public enum MeshVersion {
  public static let version = "0.7.0"
  /// The formats of data directories, backups and tokens that this version reads.
  public static let dataFormats: ClosedRange<UInt16> = 1...ControlState.commandVersion
}

extension VersionInfo {
  /// The versions of this process.
  public static var current: VersionInfo {
    VersionInfo(
      version: MeshVersion.version, protocolMinimum: UInt32(ProtocolRange.links.min),
      protocolMaximum: UInt32(ProtocolRange.links.max),
      swift: swiftVersion,
      openSSL: OpenSSL_version(OPENSSL_VERSION).map { String(cString: $0) } ?? "OpenSSL",
      sqlite: String(cString: sqlite3_libversion()), dataFormats: MeshVersion.dataFormats)
  }
}

private var swiftVersion: String {
  #if swift(>=6.4)
    "6.4 or later"
  #elseif swift(>=6.3)
    "6.3"
  #else
    "6.2"
  #endif
}
