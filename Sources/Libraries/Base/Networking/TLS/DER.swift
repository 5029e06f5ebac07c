import COpenSSL

/// Parses DER with an OpenSSL `d2i_…` function. Returns the value, which the caller frees, and whether all input was used.
func parseDER(
  _ der: [UInt8], _ parse: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?
) -> (value: OpaquePointer, isWhole: Bool)? {
  defer { ERR_clear_error() }
  return der.withUnsafeBufferPointer { buffer in
    var end = buffer.baseAddress
    return parse(&end, buffer.count).map { ($0, end == buffer.baseAddress.map { $0 + buffer.count }) }
  }
}
