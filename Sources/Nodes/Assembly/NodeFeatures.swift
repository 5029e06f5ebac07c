import ACMEControl
import Admin
import FeatureSupport
import LoginControl
import SiteControl

extension LocalSites: OtherSites {}

/// The features of the control plane that have a target of their own.
struct NodeFeatures: Sendable {
  let logins: LoginsFeature
  let acme: ACMEFeature
  let sites: SitesFeature

  var all: [any NodeFeature] { [logins, acme, sites] }
}
