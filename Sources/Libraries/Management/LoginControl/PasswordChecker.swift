import Dispatch
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Traffic
import WebAssembly

/// Hashes passwords one after another on a thread that serves nothing else, so that guesses take one core at most.
final class PasswordChecker: Sendable {
  private struct Check {
    let password: [UInt8]
    let hash: String
    let client: LoginClient
    let reply: @Sendable (LoginAnswer) -> Void
  }

  private struct Work {
    var checks: FairQueue<Check> = FairQueue()
    var isIdle: Bool = true
  }

  private typealias Lane = FairQueue<Check>.Lane
  private static let unwanted: LoginAnswer = .failed(.unavailable("the client has left"))

  private let queue = DispatchQueue(label: "passwords", qos: .utility)
  private let work: Mutex<Work> = Mutex(Work())
  /// Caches correct passwords, so that only the first of a page's parallel requests is hashed.
  private let correctPasswords: Mutex<PasswordCache> = Mutex(PasswordCache())

  /// Queues a password, and first drops the policy's checks whose clients have left. `then` gets the answer.
  func check(
    _ password: [UInt8], against hash: String, of login: Login, for client: LoginClient,
    then: @escaping @Sendable (LoginAnswer) -> Void
  ) {
    if isRemembered(password, hash) { return then(.done) }
    let lane = Lane(namespace: login.namespace, policy: login.policy)
    let (dropped, hasRoom, wasIdle): ([Check], Bool, Bool) = work.withLock { work in
      let dropped: [Check] = work.checks.remove(from: lane) { $0.client.hasLeft }
      guard work.checks.count(in: lane) < LoginServiceLimits.passwordsMax else { return (dropped, false, false) }
      work.checks.append(Check(password: password, hash: hash, client: client, reply: then), to: lane)
      let wasIdle: Bool = work.isIdle
      work.isIdle = false
      return (dropped, true, wasIdle)
    }
    for check in dropped { check.reply(Self.unwanted) }
    guard hasRoom else { return then(.failed(.unavailable("too many passwords wait to be checked"))) }
    if wasIdle { queue.async { [self] in checkAll() } }
  }

  private func checkAll() {
    while let (check, lane) = takeNext() {
      let start: ContinuousClock.Instant = .now
      let result: LoginAnswer = check.client.hasLeft ? Self.unwanted : answer(check.password, check.hash)
      work.withLock { $0.checks.charge(start.duration(to: .now), to: lane) }
      check.reply(result)
    }
  }

  private func takeNext() -> (item: Check, lane: Lane)? {
    work.withLock { work in
      let next: (item: Check, lane: Lane)? = work.checks.next()
      work.isIdle = next == nil
      return next
    }
  }

  private func isRemembered(_ password: [UInt8], _ hash: String) -> Bool {
    correctPasswords.withLock { $0.contains(password, for: hash, at: EventLoop.monotonicNow()) }
  }

  private func answer(_ password: [UInt8], _ hash: String) -> LoginAnswer {
    if isRemembered(password, hash) { return .done }
    guard hash.hasPrefix("$apr1$") || PasswordHash.hasCrypt else {
      return .failed(.misconfigured(PasswordHash.lackOfCrypt))
    }
    guard PasswordHash.matches(password, hash) else { return .failed(.refused("wrong password")) }
    correctPasswords.withLock { $0.insert(password, for: hash, at: EventLoop.monotonicNow()) }
    return .done
  }
}

enum PasswordHash {
  private typealias Crypt =
    @convention(c) (UnsafeRawPointer, UnsafePointer<CChar>, UnsafeMutableRawPointer, Int32) ->
    UnsafePointer<CChar>?
  /// Loads libxcrypt under its Debian or its Red Hat name.
  private static var library: LoadedFunctions? {
    ["libcrypt.so.1", "libcrypt.so.2"].lazy.compactMap { LoadedFunctions(["crypt_rn"], of: $0) }.first
  }
  private static let crypt: (@Sendable ([UInt8], String) -> String?)? = library.map {
    nonisolated(unsafe) let function: Crypt = $0[0]
    return { password, setting in
      // The size of libxcrypt's `crypt_data`.
      var room = [UInt8](repeating: 0, count: 32_768)
      return room.withUnsafeMutableBytes { data in
        data.baseAddress.flatMap { function(password + [0], setting, $0, Int32(data.count)) }.map { String(cString: $0) }
      }
    }
  }

  static var hasCrypt: Bool { crypt != nil }
  static let lackOfCrypt: String = "this host lacks libcrypt, which checks passwords; install libcrypt1 or libxcrypt"

  static func matches(_ password: [UInt8], _ hash: String) -> Bool {
    let salt: Substring = hash.dropFirst("$apr1$".count).prefix { $0 != "$" }
    let made: String? = hash.hasPrefix("$apr1$") ? apr1(password, salt: Array(salt.utf8)) : crypt?(password, hash)
    return made.map { constantTimeEqual($0.utf8, hash.utf8) } ?? false
  }

  /// Apache's variant of MD5-crypt, which libcrypt lacks.
  private static func apr1(_ password: [UInt8], salt: [UInt8]) -> String? {
    let magic: [UInt8] = Array("$apr1$".utf8)
    let inner: [UInt8] = MD5.hash(password + salt + password)
    guard !inner.isEmpty else { return nil }
    var start: [UInt8] = password + magic + salt
    start += password.indices.map { inner[$0 % inner.count] }
    var bits: Int = password.count
    while bits > 0 {
      start.append(bits & 1 == 1 ? 0 : password[0])
      bits >>= 1
    }
    var digest: [UInt8] = MD5.hash(start)
    for round in 0..<1_000 {
      var input: [UInt8] = round % 2 == 1 ? password : digest
      if round % 3 != 0 { input += salt }
      if round % 7 != 0 { input += password }
      digest = MD5.hash(input + (round % 2 == 1 ? digest : password))
    }
    let alphabet: [UInt8] = Array("./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)
    var text: [UInt8] = magic + salt + [ASCII.dollar]
    for group in [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5], [11]] {
      let number: Int = group.reduce(0) { $0 << 8 | Int(digest[$1]) }
      for digit in 0...group.count { text.append(alphabet[number >> (6 * digit) & 0x3F]) }
    }
    return String(decoding: text, as: UTF8.self)
  }
}
