extension PeerAuthentication: FieldDecodable {
  init(_ fields: inout Fields) {
    let selector: LabelSelector? = fields.object("selector")
    target = PolicyTarget(matchLabels: selector?.labels, references: [])
    mode = (fields.object("mtls") as Setting?).flatMap { $0.mode == .unset ? nil : $0.mode }
    let written: [Keyed<Setting>] = fields.map("portLevelMtls")
    ports = [:]
    for entry in written {
      guard let number = Int(entry.key) else {
        fields.report.error(fields.path / "portLevelMtls" / entry.key, "'\(entry.key.prefix(40))' is not a port number")
        continue
      }
      guard let port = UInt16(exactly: number), port > 0 else {
        fields.report.error(fields.path / "portLevelMtls" / entry.key, "port must be between 1-65535")
        continue
      }
      ports[port] = entry.value.mode
    }
    guard fields.has("portLevelMtls"), !fields.report.hasErrors else { return }
    if written.isEmpty { fields.error("portLevelMtls", "must name at least one port") }
    if target.matchLabels?.isEmpty ?? true { fields.error("portLevelMtls", "portLevelMtls requires selector") }
  }

  private struct Setting: FieldDecodable {
    let mode: PeerAuthentication.Mode
    init(_ fields: inout Fields) { mode = fields.name("mode") ?? .unset }
  }
}
