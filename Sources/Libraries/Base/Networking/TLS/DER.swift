import COpenSSL

/// Has one of OpenSSL's `d2i_…` functions read DER: its value, which the caller frees, and whether nothing follows it.
func parseDER(
  _ der: [UInt8], _ parse: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?
) -> (value: OpaquePointer, isWhole: Bool)? {
  defer { ERR_clear_error() }
  return der.withUnsafeBufferPointer { buffer in
    var end = buffer.baseAddress
    return parse(&end, buffer.count).map { ($0, end == buffer.baseAddress.map { $0 + buffer.count }) }
  }
}
