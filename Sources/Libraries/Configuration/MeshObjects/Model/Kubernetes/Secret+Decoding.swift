import Primitives

extension Secret: FieldDecodable {
  init(_ fields: inout Fields) {
    type = fields.text("type") ?? "Opaque"
    let encoded = fields.stringMap("data", nullIsEmpty: true)
    let plain = fields.stringMap("stringData", nullIsEmpty: true)
    let isRedacted = encoded.values.contains(SealedSecret.redaction)
    isSealed = fields.has("sealed") || isRedacted
    fields.ignoreUnread()
    data = [:]
    if isSealed { return }
    for (key, text) in encoded.sorted(by: { $0.key < $1.key }) {
      let compact = String(
        decoding: text.utf8.filter { $0 != ASCII.newline && $0 != ASCII.carriageReturn && $0 != ASCII.space }, as: UTF8.self)
      guard let bytes = Base64.decode(compact) else {
        // Never include the secret value in an error message.
        fields.report.error(fields.path / "data" / key, "not base64", hint: "plain text belongs into stringData")
        continue
      }
      data[key] = bytes
    }
    for (key, text) in plain { data[key] = Array(text.utf8) }
    if type == Self.tlsType {
      for key in ["tls.crt", "tls.key"] where data[key] == nil && !fields.report.hasErrors {
        fields.report.error(fields.path / "data", "a \(type) Secret needs \(key)")
      }
    }
  }
}

extension ConfigMap: FieldDecodable {
  init(_ fields: inout Fields) {
    data = fields.stringMap("data", nested: "values are texts: write '|' after the key")
    fields.ignoreUnread()
  }
}
