/// The size of a certificate, for every file, message and store that holds one.
public enum CertificateLimits {
  /// Bytes of one certificate in DER. Ours have about 600, and one with RSA 4096 and long names about 2,500.
  ///
  /// The decoders of the Raft log enforce it, so raising it requires new kinds of Raft command.
  public static let bytesMax: Int = 16 * 1024
}
