/// Limits of answering names for applications.
public enum NameLimits {
  /// The maximum size of a UDP response. Larger datagrams are often lost (DNS Flag Day 2020).
  static let replyBytesMax = 1_232
  /// The TTL of a mesh address. The address never changes, but its service may be removed (Istio).
  static let addressSeconds: UInt32 = 30
  /// Seconds that the addresses of a headless service are good for: endpoints come and go.
  static let endpointSeconds: UInt32 = 5
  /// The negative TTL of a mesh name, which is short because its service may soon appear.
  static let unknownSeconds: UInt32 = 5
  /// The longest chain of ExternalName Services that is followed (Istio). A longer one is treated as a loop.
  static let aliasesMax = 10
  /// The most forwarded queries in flight on one worker. A further one evicts the oldest, so an unresponsive server cannot block
  /// the others.
  public static let forwardedMax = 512
  /// How long a name server may take: the most that resolv.conf(5) lets a program wait.
  public static let forwardedTimeout: Duration = .seconds(30)
  /// The delay before also querying the host's next name server. Clients wait for 5 s in total.
  public static let nextServerDelay: Duration = .seconds(2)
}
