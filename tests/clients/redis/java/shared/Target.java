package shared;

import java.io.FileInputStream;
import java.io.InputStream;
import java.net.URI;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import javax.net.ssl.TrustManagerFactory;

/** A server and how to connect to it. RESP version 0 is the client's default; a null CA disables TLS. */
public record Target(String host, int port, int resp, String user, String password, String ca) {

  /** The server without a password. */
  public static Target plain(int resp) {
    return at("SEMSERVER_ADDR", resp, null, null, null);
  }

  /** The server that requires a password. Pass null to send none. */
  public static Target guarded(String password) {
    return at("SEMSERVER_AUTH_ADDR", 0, password == null ? null : env("SEMSERVER_USER"), password, null);
  }

  /** The TLS server. */
  public static Target encrypted() {
    return at("SEMSERVER_TLS_ADDR", 0, null, null, env("SEMSERVER_TLS_CA"));
  }

  private static Target at(String variable, int resp, String user, String password, String ca) {
    URI address = URI.create("redis://" + env(variable));
    return new Target(address.getHost(), address.getPort(), resp, user, password, ca);
  }

  /** Returns a required environment variable. */
  public static String env(String name) {
    String value = System.getenv(name);
    if (value == null || value.isEmpty()) {
      throw new IllegalStateException(name + " is not set");
    }
    return value;
  }

  /** Returns redis://host:port, or rediss://host:port for TLS. */
  public String url() {
    return (ca == null ? "redis://" : "rediss://") + host + ":" + port;
  }

  /** Trusts only the test CA. */
  public TrustManagerFactory trust() throws Exception {
    KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    try (InputStream in = new FileInputStream(ca)) {
      int n = 0;
      for (Certificate c : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
        store.setCertificateEntry("ca" + n++, c);
      }
    }
    TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    return trust;
  }
}
