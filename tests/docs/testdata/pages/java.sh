# shellcheck shell=bash
# Functions for the directives of sdk/java/README.md.

# check_mutual_tls follows examples/java/MutualTls.java. The client must keep its context when the key store is damaged.
check_mutual_tls() {
  restart_server_with_client_certificates
  sed -n 's/^ \* \(openssl .*\)/\1/p' examples/java/MutualTls.java | sh
  cat >"$SCRATCH/mutual" <<'END'
var client = (Semserver) Class.forName("MutualTls").getMethod("connect").invoke(null);
Files.write(Path.of("client.p12"), new byte[0]);
client.semaphore("mutual").capacity(1).acquire();
work();
END
  run-java "$SCRATCH/mutual" examples/java/MutualTls.java | matches 'mutual 1/1'
}
