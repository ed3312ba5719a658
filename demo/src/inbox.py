"""The demo's mail server and webhook receiver. Prints each message, and shows all of them to a GET, the newest first.

Arguments: the address of the mail server, the port of both, and the address of the receiver.
"""

import email
import email.policy
import sys
from collections import deque
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, Envelope, Session

messages: deque[str] = deque(maxlen=200)


def keep(text: str) -> None:
    messages.appendleft(text)
    print(text, flush=True)


class Mailbox:
    async def handle_DATA(self, server: SMTP, session: Session, envelope: Envelope) -> str:
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        keep(f"== E-mail to {', '.join(envelope.rcpt_tos)}: {message['subject']}\n{message.get_content()}")
        return "250 OK"


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode(errors="replace")
        headers = [f"{name}: {value}" for name, value in self.headers.items() if name.startswith("webhook-")]
        keep("\n".join([f"== Webhook to {self.path}", *headers, body, ""]))
        self.send_response(204)
        self.end_headers()

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("content-type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(("\n".join(messages) or "No messages yet.\n").encode())

    def log_message(self, format: str, *arguments: object) -> None:
        pass


mail_address, port, receiver_address = sys.argv[1], int(sys.argv[2]), sys.argv[3]
Controller(Mailbox(), hostname=mail_address, port=port, server_hostname="demo.test", ready_timeout=120).start()
ThreadingHTTPServer((receiver_address, port), Receiver).serve_forever()
