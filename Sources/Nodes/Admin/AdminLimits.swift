/// Bounds of the admin socket, and of the small servers beside it.
enum AdminLimits {
  /// Bytes of a request body on the admin socket: what `apply` accepts in one change, as JSON.
  static let bodyBytesMax = 24 << 20
  /// A longer page of metrics, from some 130 series on, is written while it is sent.
  static let wholePageBytesMax = 8 << 20
  /// Of such a page: a part stays in the processor's cache until the kernel has it.
  static let pagePartBytes = 512 << 10
  /// Objects that one task writes of an export.
  static let exportedAtOnce = 1_000
  /// Endpoints of a service that `describe` names; of the others it says how many there are.
  static let endpointsShownMax = 40
  /// Authorities of one Gateway for its clients that `certificates` lists: an operator has a few, a bundle of a system some 150.
  static let clientAuthoritiesShownMax = 20
  /// Bytes of the kernel's list of listening sockets that are read: some 100,000 of them, with 150 bytes each.
  static let socketListBytesMax = 16 << 20
}
