import Border
import Cluster
import Consensus
import MeshActors
import Primitives
import Sites

/// Decides what a border writes to the Raft log about another site: nothing in the steady state or when a guest reconnects.
enum SiteRecordUpkeep {
  /// - Parameter written: the trust bundle that this border last found in the log or wrote to it. It is not written again, so two
  ///   borders that receive different bundles of one version do not keep overwriting each other.
  static func change(
    of record: SiteRecord, seen: BorderObservation.Site, written: SiteTrust?, _ ledger: SiteRecords, _ seal: SecretSeal
  ) -> AuxiliaryChange? {
    let next: SiteRecord = self.record(after: record, seen, ledger, seal)
    if next != record { return ledger.writing(next) }
    let stored: SiteTrust? = ledger.trust[record.name]
    guard record.hasJoined, let trust = seen.news?.trust, trust != stored else { return nil }
    let wasWritten: Bool = trust == written && stored != nil
    let isOutdated: Bool = trust.version < (stored?.version ?? 0)
    guard !wasWritten, !isOutdated else { return nil }
    return ledger.writing(trust, of: record.name)
  }

  private static func record(after old: SiteRecord, _ seen: BorderObservation.Site, _ ledger: SiteRecords, _ seal: SecretSeal)
    -> SiteRecord
  {
    var record: SiteRecord = old
    guard seal.isShared else { return record }
    if record.isInvited {
      guard let enrolment = seen.enrolment, seal.open(record.sealedSecret) == enrolment.secret,
        !ledger.records.values.contains(where: { $0.name != old.name && $0.trustDomain == enrolment.trustDomain })
      else { return record }
      record.trustDomain = enrolment.trustDomain
      record.sealedKey = seal.seal(enrolment.key)
      record.sealedSecret = []
    }
    if let news = seen.news, !record.addresses.isEmpty {
      record.sealedSecret = []
      // Addresses missing from the advertisement may belong to borders that are only down temporarily.
      if !news.addresses.allSatisfy(record.addresses.contains) {
        record.addresses = Array(
          (news.addresses + record.addresses.filter { !news.addresses.contains($0) }).prefix(SiteLimits.addressesMax))
      }
    }
    // Re-encrypt the key, since only data sealed with the last few join secrets can still be decrypted.
    if !seal.isPresent(record.sealedKey), let key = seal.open(record.sealedKey) { record.sealedKey = seal.seal(key) }
    return record
  }
}
