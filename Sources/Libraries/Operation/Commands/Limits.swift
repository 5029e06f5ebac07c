import Primitives

/// Limits on the input of commands.
enum CommandLineLimits {
  /// How long a command waits for a node to end: far longer than the usual time for its running requests.
  static let stopTimeout: Duration = .seconds(120)
  /// The rows of `explain --latest`, which should fit a screen.
  static let failuresShownMax: Int = 20
  /// The most rows with the same caller, workload and outcome, so that a frequent failure leaves room for others.
  static let alikeFailuresShownMax: Int = 3
  /// Bytes of a node's answer: enough for every object of a full configuration.
  static let answerBytesMax = 256 << 20
  /// Bytes of a page that the demo's client reads: Bookinfo's have a few KiB.
  static let pageBytesMax = 16 << 20
  /// Bytes of a file with a join token or a JWT, and the blanks around it.
  static let tokenFileBytesMax = 65_536
  /// The size limit of one CA file. Chains have a few KiB, or perhaps ten times that with surrounding text.
  static let authorityFileBytesMax = 256 << 10
  /// The limits for `node.json`, whose two names identify the owner of a data directory.
  static let nodeFile = JSONValue.Limits(bytes: 4_096, depth: 4, values: 16)
  /// The longest duration option in hours, which still fits into 64 bits as nanoseconds.
  static let hoursMax: Int = 1_000_000
  /// Bytes of the values of one Secret. Encoded and sealed, they still fit into the 1 MiB of a stored object.
  static let secretBytesMax: Int = 512 << 10
  /// The most bytes read from `/proc/locks`, which has about 60 per lock.
  static let lockTableBytesMax: Int = 64 << 20
  /// Groups of a user: as many as Linux lets a process be in (`NGROUPS_MAX`).
  static let groupsMax = 65_536
  /// Requests of the demo's traffic kept for the live table and the tour.
  static let trafficSamplesMax = 20_000
}
