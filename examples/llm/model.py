"""Stands for a model server on port 8000. It reports 30,000 tokens for every call."""

from http.server import BaseHTTPRequestHandler, HTTPServer


class Model(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(b'{"usage": {"total_tokens": 30000}}\n')


HTTPServer(("127.0.0.1", 8000), Model).serve_forever()
