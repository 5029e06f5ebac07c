extension Certificate {
  /// Whether `now`, in seconds since 1970, is within its validity period.
  public func isValid(at now: Int64) -> Bool { notBefore <= now && now < notAfter }

  /// Returns the reason why a server should not present this chain, or nil if the chain is usable.
  ///
  /// - Parameters:
  ///   - pem: the chain, with the server's own certificate first.
  ///   - now: seconds since 1970.
  ///   - ahead: the number of seconds for which the certificate must still be valid.
  public static func problem(ofChain pem: [UInt8], now: Int64, lasting ahead: Int64 = 0) -> String? {
    let certificate: Certificate
    do { certificate = try parse(pem: pem)[0] } catch { return error.description }
    if certificate.notAfter <= now { return "the certificate has expired" }
    if certificate.notBefore > now { return "the certificate is not valid yet" }
    return certificate.notAfter - now < ahead ? "the certificate ends in \((certificate.notAfter - now) / 3600) hours" : nil
  }
}
