/// A template for workloads that register themselves (`networking.istio.io` WorkloadGroup).
public struct WorkloadGroup: Hashable, Sendable {
  public var labels: [String: String]
  public var annotations: [String: String]
  public var template: WorkloadEntry
  public var probe: Probe?

  public struct Probe: Hashable, Sendable {
    public var initialDelay: Duration
    public var timeout: Duration
    public var period: Duration
    public var successThreshold: Int
    public var failureThreshold: Int
    public var check: Check
  }
  public enum Check: Hashable, Sendable {
    case http(path: String, port: UInt16, host: String, isHTTPS: Bool, headers: [Header])
    case tcp(host: String, port: UInt16)
    case command([String])
    case grpc(port: UInt16, service: String)
  }
  public struct Header: Hashable, Sendable {
    public var name: String
    public var value: String
  }
}
