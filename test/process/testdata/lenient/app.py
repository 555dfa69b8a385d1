"""A WSGI application that behaves as lenientServers in unparsed_requests_test.go describes."""

import time


def app(environ, start_response):
    with open("clients.log", "a") as log:
        print(environ.get("HTTP_X_FORWARDED_FOR"), file=log)
    body = bytes.fromhex(environ.get("HTTP_X_BODY", ""))
    fields = [] if "HTTP_X_STREAM" in environ else [("Content-Length", str(len(body)))]
    status = environ.get("HTTP_X_STATUS", "200")
    if status == "401":
        fields.append(("WWW-Authenticate", "NTLM"))
    start_response(status + " Status", fields)
    if "HTTP_X_PAUSE" in environ:
        yield b""
        time.sleep(0.1)
    yield body
