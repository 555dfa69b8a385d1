"""A WSGI application that behaves as lenientServers in unparsed_requests_test.go describes."""


def app(environ, start_response):
    with open("clients.log", "a") as log:
        print(environ.get("HTTP_X_FORWARDED_FOR"), file=log)
    body = bytes.fromhex(environ.get("HTTP_X_BODY", ""))
    fields = [] if "HTTP_X_STREAM" in environ else [("Content-Length", str(len(body)))]
    start_response(environ.get("HTTP_X_STATUS", "200") + " Status", fields)
    return [body]
