/// The release of Istio whose proxies this one stands for.
package enum IstioRelease {
  package static let version = "1.32.0"
}
