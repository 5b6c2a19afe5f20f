"""Usage: upstream.py PORT. Stands for the service behind a proxy, and answers 400 unless the request has a permit."""

import os
import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if "Sem-Token" in self.headers else 400)
        self.send_header("Content-Length", "0")
        self.end_headers()


port = int(sys.argv[1])
server = HTTPServer(("127.0.0.1", port), Handler)
if port == 443:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(os.environ["SSL_CERT_FILE"], os.environ["SSL_CERT_FILE"] + ".key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
