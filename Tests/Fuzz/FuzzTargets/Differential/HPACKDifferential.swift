import CNGHTTP2
import HTTPCodec

struct PlainField: Equatable, CustomStringConvertible {
  let name: [UInt8]
  let value: [UInt8]

  var description: String { "\(String(decoding: name, as: UTF8.self)): \(String(decoding: value, as: UTF8.self))" }
}

extension HeaderBlock {
  var liveFields: [PlainField] {
    fields.filter { !$0.isRemoved }.map { PlainField(name: copy($0.name), value: copy($0.value)) }
  }
}

/// nghttp2's HPACK decoder.
private final class Inflater {
  private var inflater: OpaquePointer?

  init() { nghttp2_hd_inflate_new(&inflater) }
  deinit { nghttp2_hd_inflate_del(inflater) }

  func limitTable(to bytes: Int) { nghttp2_hd_inflate_change_table_size(inflater, bytes) }

  func decode(_ block: [UInt8]) -> [PlainField]? {
    var (fields, position): ([PlainField], Int) = ([], 0)
    while true {
      var (field, flags): (nghttp2_nv, Int32) = (nghttp2_nv(), 0)
      let used = (block[position...] + [0]).withUnsafeBufferPointer { rest in
        let used = nghttp2_hd_inflate_hd2(inflater, &field, &flags, rest.baseAddress, rest.count - 1, 1)
        if used >= 0, flags & Int32(NGHTTP2_HD_INFLATE_EMIT.rawValue) != 0 {
          fields.append(
            PlainField(
              name: Array(UnsafeBufferPointer(start: field.name, count: field.namelen)),
              value: Array(UnsafeBufferPointer(start: field.value, count: field.valuelen))))
        }
        return used
      }
      guard used >= 0 else { return nil }
      position += used
      if flags & Int32(NGHTTP2_HD_INFLATE_FINAL.rawValue) != 0 {
        nghttp2_hd_inflate_end_headers(inflater)
        return fields
      }
    }
  }
}

/// Header blocks of one connection, each after a byte with its length. Both decoders have to find the same fields or both an
/// error. The fields are then encoded by our encoder, and nghttp2 has to find them again.
func fuzzHPACKBesideNGHTTP2(_ bytes: [UInt8]) {
  var (decoder, encoder) = (HPACKDecoder(), HPACKEncoder())
  let (inflater, receiver) = (Inflater(), Inflater())
  var position = 0
  while position < bytes.count {
    let block = Array(bytes[(position + 1)...].prefix(Int(bytes[position])))
    position += 1 + block.count
    var ours: [PlainField]? = []
    do {
      try decoder.decode(block.span) { _, name, value in
        var field: (name: [UInt8], value: [UInt8]) = ([], [])
        field.name.append(name)
        field.value.append(value)
        ours?.append(PlainField(name: field.name, value: field.value))
      }
    } catch {
      ours = nil
    }
    let theirs = inflater.decode(block)
    promise(ours == theirs, "both decoders agree: \(String(describing: ours)), \(String(describing: theirs))")
    guard let fields = ours else { return }
    // A short block also stands for a new size of the table.
    if block.count == 1 {
      encoder.limitTable(to: Int(block[0] & 0x3F) * 70)
      receiver.limitTable(to: Int(block[0] & 0x3F) * 70)
    }
    checkRoundTrip(of: fields, &encoder, receiver)
  }
}

private func checkRoundTrip(of fields: [PlainField], _ encoder: inout HPACKEncoder, _ receiver: Inflater) {
  let staysBehind: [KnownHeader] = [.host, .connection, .keepAlive, .proxyConnection, .transferEncoding, .upgrade, .te]
  var headers = HeaderBlock()
  for field in fields {
    if let name = HeaderName(bytes: field.name), !staysBehind.contains(name.known) { headers.add(name, field.value) }
  }
  var block: [UInt8] = []
  encoder.encode(trailers: headers, into: &block)
  promise(receiver.decode(block) == headers.liveFields, "nghttp2 reads what was encoded: \(headers.liveFields)")
}
