import Primitives
import Telemetry
import Testing

@testable import Inspection

@Suite struct CallOutcomeTests {
  static let requests: [(UInt16, UInt8?, String, CallOutcome)] = [
    (200, nil, "-", .succeeded), (404, nil, "-", .succeeded), (200, nil, "DC", .succeeded), (200, 5, "-", .succeeded),
    (408, nil, "SI", .succeeded), (101, nil, "SI", .succeeded), (403, nil, "-", .refused), (404, nil, "NR", .refused),
    (200, 12, "-", .refused), (0, nil, "DC", .abandoned), (500, nil, "-", .failed(.application)),
    (503, nil, "UF,URX", .failed(.connect)), (200, nil, "UC", .failed(.brokenOff)), (200, nil, "UR", .failed(.brokenOff)),
    (200, nil, "UT", .failed(.stalled)), (200, nil, "SI", .failed(.stalled)), (200, 14, "-", .failed(.application)),
    (200, 14, "UH", .failed(.noEndpoint)),
  ]

  @Test(arguments: requests)
  func `a request is judged by its end`(status: UInt16, grpcStatus: UInt8?, flags: String, outcome: CallOutcome) {
    let flags = ResponseFlags(shortNames: flags)
    #expect(CallOutcome(status: status, grpcStatus: grpcStatus, flags: flags) == outcome)
    let result = CallResult(.request, status: status, grpcStatus: grpcStatus, flags: flags)
    #expect(result.outcome == outcome && CallResult(packed: result.packed) == result)
    let fault = CallFault(flags: flags, status: status, grpcStatus: grpcStatus)
    #expect(CallFault(packed: fault.packed, status: status) == fault)
  }

  @Test func `a connection fails by the server's reset, and not by the client's`() {
    #expect(CallOutcome(status: 0, flags: .upstreamRemoteReset, isOpaque: true) == .failed(.reset))
    #expect(CallOutcome(status: 0, flags: .downstreamConnectionTermination, isOpaque: true) == .succeeded)
  }
}
