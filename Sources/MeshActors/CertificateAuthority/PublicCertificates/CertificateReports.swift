import ACME
import Cluster
import Consensus
import MeshObjects
import Primitives
import Problems

/// The state of the cluster's ACME accounts and certificates, for status, metrics and notes.
public struct CertificateReports: Sendable {
  private let ledger: CertificateRecords
  private let view: ClusterView
  private let now: Int64

  /// - Parameter now: seconds since 1970.
  public init(_ view: ClusterView, at now: Int64) {
    ledger = CertificateRecords(view.control)
    self.view = view
    self.now = now
  }

  public var all: [CertificateReport] { ledger.plan.certificates.keys.sorted().compactMap(report) }

  /// Returns the status of an Issuer, a ClusterIssuer or a Certificate.
  public func status(of key: ObjectKey) -> YAMLNode? {
    guard let issuer = ledger.plan.issuers[key] else { return report(of: key)?.status }
    let registration = ledger.currentRegistration(of: issuer)
    return .status(ofAccount: registration?.url, problem: issuer.spec.obstacle ?? registration?.problem ?? standstill)
  }

  /// The most certificates that `status` lists by name.
  private static let namedMax: Int = 10

  /// Certificates that are missing, or whose renewal fails.
  public var problems: [Problem] {
    let troubled = all.filter { $0.problem != nil && ledger.plan.certificates[$0.key]?.spec.obstacle == nil }
    var problems = troubled.prefix(Self.namedMax).map {
      Problem(.certificateOrder, $0.note, severity: $0.ready ? .warning : .error, scope: .cluster)
    }
    if troubled.count > problems.count {
      let text =
        "\(troubled.count - problems.count) more certificates are not issued or renewed; see: mesh-node cert list --acme"
      problems.append(Problem(.certificateOrder, text, severity: .warning, scope: .cluster).withoutRemedy)
    }
    let inert = view.control.auxiliary.records.keys.filter { key in
      key.group == CertManager.group && ObjectKind(rawValue: key.kind) != nil && view.control.objects[key] == nil
    }
    if let first = inert.min() {
      let text =
        "an earlier version has stored \(first) without effect (\(inert.count) such in all): apply it again, or delete it"
      problems.append(Problem(.certificateOrder, text, severity: .warning, scope: .cluster).withoutRemedy)
    }
    return problems
  }

  /// Returns a note for each certificate of the host that is not ready or has a problem.
  public func notes(about host: String) -> [String] {
    all.filter { report in (!report.ready || report.problem != nil) && report.names.contains { HostName.covers($0, host) } }
      .map(\.note)
  }

  /// The reason why no node can order certificates now, if any.
  private var standstill: String? { view.quorum.isReachable ? nil : "nothing is ordered without a quorum" }

  /// Describes the certificate that is held. If an order is due or under way, the report also has what hinders the order,
  /// or else its progress, or else the time of the next attempt.
  private func report(of key: ObjectKey) -> CertificateReport? {
    guard let certificate = ledger.plan.certificates[key] else { return nil }
    var report = CertificateReport(certificate)
    guard var goal = ledger.goal(of: key) else { return report }
    let stored = ledger.issuances[key] ?? Issuance()
    // A record that was made for other settings says nothing about the present ones.
    let issuance = stored.request == goal.request ? stored : Issuance()
    let version = ledger.version(of: certificate.secret)
    if let held = issuance.held, issuance.secretVersion == nil || issuance.secretVersion == version {
      report.notBefore = held.notBefore
      report.notAfter = held.notAfter
      report.renewalTime = issuance.renewalTime(goal.renewal)
      report.ready = now < held.notAfter
    }
    report.failures = issuance.failures
    report.problem = issuance.problem
    let isOrderDue = (report.renewalTime ?? 0) <= now
    guard issuance.order != nil || isOrderDue else { return report }
    if let reason = standstill ?? ledger.hindrance(to: certificate, in: view) {
      // A pending account registration is not reported as a problem, since it takes only moments.
      let account = ledger.plan.issuers[certificate.issuer].flatMap(ledger.currentRegistration)
      let isRegistering = account?.url == nil && account?.problem == nil
      if standstill == nil, isRegistering {
        report.progress = "registering the account"
      } else {
        report.problem = reason
      }
    } else if let order = issuance.order, !issuance.keepsFailedOrder(at: now) {
      report.progress = order.progress + (order.warning.map { ": \($0)" } ?? "")
    } else {
      goal.validations = ledger.issuances.filter { $0.key != key }.flatMap(\.value.validations)
      let mayValidateAt = issuance.validationsFree(goal, at: now)
      if mayValidateAt > now, report.problem == nil {
        report.problem = "its names have failed too many validations within an hour"
      }
      let earliestAttempt = max(mayValidateAt, issuance.pauseEnd)
      report.nextAttempt = earliestAttempt > now ? earliestAttempt : nil
    }
    return report
  }
}

extension CertificateReport {
  public var key: ObjectKey { ObjectKey(kind: .certificate, namespace: namespace, name: name) }

  fileprivate var note: String {
    let end =
      notAfter.map { ready ? "ends at \(UTCTime.text(seconds: $0)) and is not renewed" : "has expired" } ?? "is not issued"
    return "\(key) \(end): \(summary)"
  }
}

extension Issuance.Order {
  fileprivate var progress: String {
    let kinds = Set(challenges.map(\.kind.rawValue)).sorted().joined(separator: " and ")
    return switch phase {
    case .keyed, .placed: "ordering"
    case .chosen: "presenting \(kinds)"
    case .presented: "checking \(kinds)"
    case .checked, .told: "the authority validates \(kinds)"
    case .validated, .issued: "the authority issues"
    }
  }
}
