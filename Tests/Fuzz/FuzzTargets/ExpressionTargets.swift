import SnapshotModel
import Telemetry

/// Any text as an expression over the attributes of a call: whatever is accepted has a value for every call, or none.
func fuzzExpression(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  guard let expression = try? AttributeExpression(parsing: text, allowsUnknown: true) else { return }
  promise(text.utf8.count <= TelemetryLimits.expressionBytesMax, "an expression is as long as it may be")
  for call in [FuzzedCall(value: ""), FuzzedCall(value: "7"), FuzzedCall(value: "GET")] {
    let value = expression.text(call)
    promise(value == expression.text(call), "a call has one value")
    promise(expression.constantText == nil || expression.constantText == value, "a constant is the same for every call")
    promise(!expression.holds(for: call) || value == "true", "what holds is true")
  }
  if let inner = try? AttributeExpression(parsing: "(\(text))", allowsUnknown: true) {
    let call = FuzzedCall(value: "7")
    promise(inner.text(call) == expression.text(call), "parentheses change no value")
  }
}

/// Every text of it is the same.
private struct FuzzedCall: CallAttributes {
  let value: String
  func append(_ command: CommandOperator, to out: inout [UInt8]) { out += value.utf8 }
  func value(of fact: CallFact) -> AttributeValue {
    switch fact {
    case .responseCode, .responseFlags: Int64(value).map { .int($0) } ?? .missing
    case .isMutualTLS, .isInbound: .bool(!value.isEmpty)
    case .source, .destination, .service, .filterValue: value.isEmpty ? .missing : .string(value)
    }
  }
}
