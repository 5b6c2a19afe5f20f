import io.github.semserver.Semserver;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * Connects with a client certificate. Java reads keys from a key store, so convert the PEM files first, and after each
 * renewal:
 *
 * <pre>
 * openssl pkcs12 -export -in client.pem -inkey client.key -passout pass:changeit -out client.p12
 * </pre>
 */
public final class MutualTls {
    private MutualTls() {}

    /** Returns a client that loads its files again for each connection, and so finds a renewed certificate. */
    public static Semserver connect() {
        return Semserver.builder()
                .addresses("rediss://sem-1", "rediss://sem-2", "rediss://sem-3")
                .sslContext(MutualTls::loadContext)
                .username("app")
                .passwordFile(Path.of("password"))
                .build();
    }

    private static SSLContext loadContext() throws GeneralSecurityException, IOException {
        char[] storePassword = "changeit".toCharArray();
        var keys = KeyManagerFactory.getInstance("PKIX");
        keys.init(KeyStore.getInstance(new File("client.p12"), storePassword), storePassword);

        var authorities = KeyStore.getInstance("PKCS12");
        authorities.load(null, null);
        try (var pem = Files.newInputStream(Path.of("ca.pem"))) {
            for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                authorities.setCertificateEntry("ca-" + authorities.size(), ca);
            }
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(authorities);

        var context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }
}
