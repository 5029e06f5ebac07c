/// Rules for requests from outside (`networking.k8s.io` Ingress), as Istio's ingress controller follows them.
public struct Ingress: Hashable, Sendable {
  /// The ingress class, from the annotation or the spec; nil if neither sets it.
  public var className: String?
  public var defaultBackend: Backend?
  public var tls: [TLS]
  public var rules: [Rule]

  public struct TLS: Hashable, Sendable {
    public var hosts: [String]
    public var secretName: String?
  }

  public struct Rule: Hashable, Sendable {
    /// Empty: every host.
    public var host: String
    public var paths: [Path]
  }

  public struct Path: Hashable, Sendable {
    public var path: String
    public var type: PathType
    public var backend: Backend?
  }

  public enum PathType: String, CaseIterable, Hashable, Sendable {
    case exact = "Exact"
    case prefix = "Prefix"
    case implementationSpecific = "ImplementationSpecific"
  }

  /// A port of a Service in the Ingress's namespace.
  public struct Backend: Hashable, Sendable {
    public var service: String
    public var port: Port
    public enum Port: Hashable, Sendable {
      case number(UInt16)
      case name(String)
    }
  }

  static let classAnnotation = "kubernetes.io/ingress.class"
  /// Istio's class, and the controller that IngressClasses name for it.
  static let istioClass = "istio"
  static let istioController = "istio.io/ingress-controller"
}

/// Who serves the Ingresses of a class (`networking.k8s.io` IngressClass).
public struct IngressClass: Hashable, Sendable {
  public var controller: String
}
