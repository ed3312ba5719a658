"""Runs three mail servers and a webhook receiver, and prints a line of JSON for each message.

Arguments: a directory with tls.crt and tls.key, the HTTP address and port, and the ports of the mail servers with STARTTLS, with TLS
and without TLS. The file `secret` in that directory verifies signatures.
"""

import base64
import email
import email.policy
import hmac
import json
import ssl
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

directory, http_address = Path(sys.argv[1]), sys.argv[2]
http_port, starttls_port, tls_port, plain_port = map(int, sys.argv[3:])
seen = set()


def report(**fields):
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


class Mailboxes:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("nobody@"):
            return "550 5.1.1 mailbox unknown on internal-mail-host"
        if address.startswith("relayed@") and address not in seen:
            seen.add(address)
            return "554 5.7.1 relay access denied"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        report(to=envelope.rcpt_tos, subject=message["subject"], id=message["message-id"], body=message.get_content())
        return "250 OK"


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        id, sent_at = self.headers["webhook-id"], self.headers["webhook-timestamp"]
        key = base64.b64decode((directory / "secret").read_text().removeprefix("whsec_"))
        expected = base64.b64encode(hmac.digest(key, f"{id}.{sent_at}.".encode() + body, "sha256")).decode()
        is_signed = self.headers["webhook-signature"] == f"v1,{expected}"
        is_recent = abs(time.time() - int(sent_at)) < 300
        is_first = id not in seen
        seen.add(id)
        report(path=self.path, id=id, signed=is_signed, recent=is_recent, body=json.loads(body))
        if self.path == "/hang" and is_first:
            threading.Event().wait()
        self.send_response({"/redirect": 307, "/flaky": 503 if is_first else 204}.get(self.path, 204))
        self.send_header("location", f"http://169.254.169.254:{http_port}/forbidden")
        self.end_headers()

    def log_message(self, *arguments):
        pass


def authenticate(server, session, envelope, mechanism, data):
    report(login_at=server.transport.get_extra_info("sockname")[1])
    return AuthResult(success=(data.login, data.password) == (b"cloud", b"p@ss"), handled=False)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(directory / "tls.crt", directory / "tls.key")
for port, options in [
    (starttls_port, dict(tls_context=context, require_starttls=True)),
    (tls_port, dict(ssl_context=context, auth_require_tls=False)),
    (plain_port, dict(auth_require_tls=False)),
]:
    options.update(hostname="127.0.0.1", port=port, ready_timeout=120, auth_required=True, authenticator=authenticate)
    Controller(Mailboxes(), **options).start()
server = ThreadingHTTPServer((http_address, http_port), Webhook)
report(ready=True)
server.serve_forever()
