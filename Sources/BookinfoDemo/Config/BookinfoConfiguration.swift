/// This folder's files, embedded in the binary so that the demo runs without the folder.
public enum BookinfoConfiguration {
  /// The contents of each file, with its path relative to the folder.
  public static let files: [(path: String, bytes: [UInt8])] = [
    ("services.yaml", PackageResources.services_yaml),
    ("destination-rules.yaml", PackageResources.destination_rules_yaml),
    ("gateway.yaml", PackageResources.gateway_yaml),
    ("examples/all-v1.yaml", PackageResources.all_v1_yaml),
    ("examples/jason-v2.yaml", PackageResources.jason_v2_yaml),
    ("examples/ratings-abort-jason.yaml", PackageResources.ratings_abort_jason_yaml),
    ("examples/ratings-delay-jason.yaml", PackageResources.ratings_delay_jason_yaml),
    ("examples/reviews-90-10.yaml", PackageResources.reviews_90_10_yaml),
    ("examples/reviews-v3.yaml", PackageResources.reviews_v3_yaml),
  ]
}
