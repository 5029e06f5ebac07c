import Problems

extension TrafficReport {
  /// One script may fail at every workload, with another error on each worker; `status` has them all.
  private static let problemsPerCodeMax: Int = 5
  private static let problemsMax: Int = 64

  /// Those of any version.
  var allProblems: [Problem] {
    let certificates = (certificateNotes ?? []).map {
      Problem($0.hasEnded ? .certificateInvalid : .certificateExpiring, $0.text)
    }
    let all =
      codedProblems ?? (problems ?? []).map { Problem(.other, $0) } + certificates
      + [storageTrouble.map { Problem(.diskFull, $0) }].compactMap(\.self)
    return Array(all.prefix(Self.problemsMax))
  }

  /// Also writes the sentences for earlier versions.
  mutating func report(_ all: [Problem]) {
    var counts: [Problem.Code: Int] = [:]
    let told = all.filter { problem in
      counts[problem.code, default: 0] += 1
      return counts[problem.code, default: 0] <= Self.problemsPerCodeMax
    }
    codedProblems = told
    certificateNotes = told.filter(\.code.isOfCertificate).map {
      CertificateNote(text: $0.text, hasEnded: $0.severity >= .error)
    }
    storageTrouble = told.first { $0.code == .diskFull }?.text
    problems = told.filter { !$0.code.isOfCertificate && $0.code != .diskFull }.prefix(Self.problemsPerCodeMax).map(\.text)
  }
}

extension Problem.Code {
  /// Its sentences name a certificate, which may be the same on many nodes.
  public var isOfCertificate: Bool { [.certificateInvalid, .certificateExpiring, .certificateOrder].contains(self) }
}
