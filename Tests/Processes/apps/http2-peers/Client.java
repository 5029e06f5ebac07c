// Java's HttpClient, which needs TLS to begin with HTTP/2. It prints the same as the Go clients.
// usage: java Client ADDRESS:PORT CERTIFICATE upload BYTES...
//        java Client ADDRESS:PORT CERTIFICATE slow REQUESTS

import java.io.FileInputStream;
import java.io.InputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

public class Client {
  static String place;

  static SSLContext trusting(String file) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    store.setCertificateEntry("server", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(file)));
    var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    return context;
  }

  static HttpRequest.Builder request(String target) {
    return HttpRequest.newBuilder(URI.create("https://" + place + target));
  }

  static String outcome(CompletableFuture<HttpResponse<InputStream>> call) {
    return call.handle((response, error) -> error != null ? error.getMessage() : "" + response.statusCode()).join();
  }

  public static void main(String[] arguments) throws Exception {
    place = arguments[0];
    var client = HttpClient.newBuilder().sslContext(trusting(arguments[1])).build();
    var bystander = client.send(request("/hold").build(), BodyHandlers.ofInputStream());
    if (bystander.version() != HttpClient.Version.HTTP_2) throw new IllegalStateException("the server speaks " + bystander.version());

    List<String> outcomes = new ArrayList<>();
    if (arguments[2].equals("upload")) {
      for (var bytes : Arrays.copyOfRange(arguments, 3, arguments.length)) {
        var upload = request("/refuse?status=413").POST(BodyPublishers.ofByteArray(new byte[Integer.parseInt(bytes)]));
        outcomes.add(outcome(client.sendAsync(upload.build(), BodyHandlers.ofInputStream())));
      }
    } else {
      var calls = Stream.generate(() -> client.sendAsync(request("/hold").build(), BodyHandlers.ofInputStream()));
      for (var call : calls.limit(Integer.parseInt(arguments[3])).toList()) outcomes.add(outcome(call));
    }

    var release = outcome(client.sendAsync(request("/release").build(), BodyHandlers.ofInputStream()));
    var fate = "the next request got " + release;
    if (release.equals("200")) fate = new String(bystander.body().readAllBytes()).equals("end") ? "whole" : "cut";
    var counts = outcomes.stream().collect(Collectors.groupingBy(outcome -> '"' + outcome + '"', Collectors.counting()));
    System.out.printf("{\"outcome\": %s, \"bystander\": \"%s\"}%n", counts.toString().replace("\"=", "\": "), fate);
  }
}
