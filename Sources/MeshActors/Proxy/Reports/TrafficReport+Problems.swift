import Problems

extension TrafficReport {
  /// The most reported problems of one code, since one script may fail at every workload and worker. `status` has them all.
  private static let problemsPerCodeMax: Int = 5
  private static let problemsMax: Int = 64

  var allProblems: [Problem] { Array((codedProblems ?? []).prefix(Self.problemsMax)) }

  mutating func report(_ all: [Problem]) {
    var counts: [Problem.Code: Int] = [:]
    codedProblems = all.filter { problem in
      counts[problem.code, default: 0] += 1
      return counts[problem.code, default: 0] <= Self.problemsPerCodeMax
    }
  }
}

extension Problem.Code {
  /// Whether the problem's message names a certificate, which may be the same on many nodes.
  public var isOfCertificate: Bool { [.certificateInvalid, .certificateExpiring, .certificateOrder].contains(self) }
}
