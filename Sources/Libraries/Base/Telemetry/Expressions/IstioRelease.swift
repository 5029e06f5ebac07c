/// The Istio release whose proxies this proxy emulates.
package enum IstioRelease {
  package static let version = "1.32.0"
}
