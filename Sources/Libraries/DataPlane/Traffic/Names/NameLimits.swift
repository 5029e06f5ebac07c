/// Limits of answering names for applications.
public enum NameLimits {
  /// Longer datagrams get lost on their way (DNS Flag Day 2020).
  static let replyBytesMax = 1_232
  /// Seconds that an address of the mesh is good for: it does not change, but its service may go (Istio).
  static let addressSeconds: UInt32 = 30
  /// Seconds that the addresses of a headless service are good for: endpoints come and go.
  static let endpointSeconds: UInt32 = 5
  /// Seconds that a name of the mesh is unknown for: its service may come.
  static let unknownSeconds: UInt32 = 5
  /// ExternalName Services that are followed one to the next (Istio); more are a loop.
  static let aliasesMax = 10
  /// Requests to name servers that are under way from one worker. The next one ends the oldest, so that a silent server does not
  /// keep applications from the others.
  public static let forwardedMax = 512
  /// How long a name server may take: the most that resolv.conf(5) lets a program wait.
  public static let forwardedTimeout: Duration = .seconds(30)
  /// When the host's next name server is asked, too. Programs wait for 5 s in all.
  public static let nextServerDelay: Duration = .seconds(2)
}
