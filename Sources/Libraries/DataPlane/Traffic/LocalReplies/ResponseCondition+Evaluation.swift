import HTTPCodec
import SnapshotModel
import Telemetry

extension ResponseCondition {
  public func holds(for request: RequestHead, _ call: some CallAttributes) -> Bool {
    func number(_ fact: CallFact) -> Int { if case .int(let value) = call.value(of: fact) { Int(value) } else { 0 } }
    switch self {
    case .status(let range): return range.contains(number(.responseCode))
    case .flags(let bits): return number(.responseFlags) & Int(bits) != 0
    case .milliseconds(let range):
      var digits: [UInt8] = []
      call.append(.duration(.requestBegan, .now, .milliseconds), to: &digits)
      return Int(String(decoding: digits, as: UTF8.self)).map(range.contains) ?? false
    case .header(let condition):
      return request.withBytes { condition.holds(for: request, RequestContext(port: request.port ?? 80), $0) }
    case .expression(let expression): return expression.holds(for: call)
    case .not(let condition): return !condition.holds(for: request, call)
    case .all(let conditions): return conditions.allSatisfy { $0.holds(for: request, call) }
    case .any(let conditions): return conditions.contains { $0.holds(for: request, call) }
    }
  }
}
