import FeatureSupport
import Networking
import Primitives

/// A user of this host who looks at the dashboard.
struct DashboardViewer: Sendable {
  /// The command-line client that opened the dashboard.
  let client: AuditedClient
  var isReadOnly = false
}

/// The dashboard's browser sessions. A session is opened with a one-time code, which only the node's sockets hand out.
///
/// A cookie alone cannot prove a session, because a browser sends its cookies to every server at the same address, whatever the
/// port. So a session also has a key, which only the dashboard's page knows. Only the hashes of both secrets are stored, so
/// that the timing of a comparison reveals nothing.
struct DashboardSessions {
  typealias Secret = String

  private struct Session {
    let viewer: DashboardViewer
    let key: [UInt8]
    let begun: ContinuousClock.Instant
    var used: ContinuousClock.Instant

    func isOver(at now: ContinuousClock.Instant) -> Bool {
      begun.duration(to: now) > DashboardLimits.sessionLifetime || used.duration(to: now) > DashboardLimits.idleMax
    }
  }

  private var codes: [[UInt8]: (viewer: DashboardViewer, begun: ContinuousClock.Instant)] = [:]
  private var sessions: [[UInt8]: Session] = [:]

  mutating func code(
    for viewer: DashboardViewer, at now: ContinuousClock.Instant, using random: inout some RandomNumberGenerator
  ) -> Secret {
    codes = codes.filter { $0.value.begun.duration(to: now) <= DashboardLimits.codeLifetime }
    // Viewers and administrators have a limit each, so that no viewer ends an administrator's session.
    let sameKind = codes.filter { $0.value.viewer.isReadOnly == viewer.isReadOnly }
    if sameKind.count >= DashboardLimits.sessionsMax, let oldest = sameKind.min(by: { $0.value.begun < $1.value.begun })?.key {
      codes[oldest] = nil
    }
    let code = Self.secret(&random)
    codes[Self.hash(code)] = (viewer, now)
    return code
  }

  /// Exchanges a one-time code for a session; nil if the code is used, expired or unknown.
  mutating func open(
    _ code: Secret, at now: ContinuousClock.Instant, using random: inout some RandomNumberGenerator
  ) -> (cookie: Secret, key: Secret)? {
    guard let known = codes.removeValue(forKey: Self.hash(code)),
      known.begun.duration(to: now) <= DashboardLimits.codeLifetime
    else { return nil }
    sessions = sessions.filter { !$0.value.isOver(at: now) }
    let sameKind = sessions.filter { $0.value.viewer.isReadOnly == known.viewer.isReadOnly }
    if sameKind.count >= DashboardLimits.sessionsMax, let oldest = sameKind.min(by: { $0.value.used < $1.value.used })?.key {
      sessions[oldest] = nil
    }
    let cookie = Self.secret(&random)
    let key = Self.secret(&random)
    sessions[Self.hash(cookie)] = Session(viewer: known.viewer, key: Self.hash(key), begun: now, used: now)
    return (cookie, key)
  }

  /// The viewer of a session; nil when there is no such session or it has ended.
  mutating func viewer(cookie: Secret, key: Secret, at now: ContinuousClock.Instant) -> DashboardViewer? {
    let id = Self.hash(cookie)
    guard let session = sessions[id], session.key == Self.hash(key) else { return nil }
    guard !session.isOver(at: now) else {
      sessions[id] = nil
      return nil
    }
    sessions[id]?.used = now
    return session.viewer
  }

  /// The sessions to persist. Read-only ones are omitted, since a restored session has admin rights.
  ///
  /// - Parameter milliseconds: `now`, since 1970.
  func stored(at now: ContinuousClock.Instant, _ milliseconds: UInt64) -> [StoredSession] {
    func time(_ instant: ContinuousClock.Instant) -> UInt64 {
      milliseconds - min(milliseconds, UInt64(max(0, instant.duration(to: now).inMilliseconds)))
    }
    return sessions.filter { !$0.value.isOver(at: now) && !$0.value.viewer.isReadOnly }.map { cookie, session in
      let client = session.viewer.client
      return StoredSession(
        cookieHash: cookie, keyHash: session.key, process: client.credentials.process, user: client.credentials.user,
        group: client.credentials.group, login: client.login, begun: time(session.begun), used: time(session.used))
    }
  }

  /// Restores an earlier process's sessions. Those dated in the future are dropped: the clock was set back, so their age is
  /// unknown.
  mutating func restore(_ stored: [StoredSession], at now: ContinuousClock.Instant, _ milliseconds: UInt64) {
    for one in stored.prefix(DashboardLimits.sessionsMax) where max(one.begun, one.used) <= milliseconds {
      let client = AuditedClient(PeerCredentials(process: one.process, user: one.user, group: one.group), login: one.login)
      sessions[one.cookieHash] = Session(
        viewer: DashboardViewer(client: client), key: one.keyHash, begun: now - .milliseconds(milliseconds - one.begun),
        used: now - .milliseconds(milliseconds - one.used))
    }
  }

  private static func secret(_ random: inout some RandomNumberGenerator) -> Secret {
    hexString((0..<16).map { _ in UInt8.random(in: .min ... .max, using: &random) })
  }

  private static func hash(_ secret: Secret) -> [UInt8] { SHA256.hash(Array(secret.utf8)) }
}
