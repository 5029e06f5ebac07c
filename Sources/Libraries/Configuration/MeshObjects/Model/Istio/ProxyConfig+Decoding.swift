import Primitives

extension ProxyConfig: FieldDecodable {
  init(_ fields: inout Fields) {
    let selector: LabelSelector? = fields.object("selector")
    target = PolicyTarget(matchLabels: selector?.labels, references: [])
    concurrency = fields.int("concurrency", in: 0...Int(Int32.max))
    environmentVariables = fields.stringMap("environmentVariables")
    for (name, value) in environmentVariables.sorted(by: { $0.key < $1.key }) where value.utf8.count > 2048 {
      fields.report.error(fields.path / "environmentVariables" / name, "at most 2048 bytes")
    }
    fields.object("image") { $0.string("imageType") }
    _ = fields.object("connectionSettings") { ConnectionSettings(&$0, isOfGateway: false) }
  }

}
