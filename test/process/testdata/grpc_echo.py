"""A client and a server of gRPC, with pen between them.

Arguments: the server's address, pen's address, a file with a certificate for localhost
and its key, whether the server talks TLS (verify) or not (off), whether the client does
(tls) or not (plain), and the addresses of any further servers.
"""
import queue
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import grpc

behind, front, pem_file, server_tls, client_tls, *others = sys.argv[1:]
with open(pem_file, "rb") as f:
    pem = f.read()


def who(_, context):
    context.set_trailing_metadata([("cost", "3")])
    return dict(context.invocation_metadata()).get("x-forwarded-proto", "unread").encode()


def serve(address):
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("t", {
        "Who": grpc.unary_unary_rpc_method_handler(who),
        "Where": grpc.unary_unary_rpc_method_handler(lambda *_: address.encode()),
        "Fail": grpc.unary_unary_rpc_method_handler(lambda _, c: c.abort(grpc.StatusCode.NOT_FOUND, "gone")),
        "Echo": grpc.stream_stream_rpc_method_handler(lambda messages, _: messages),
    })])
    if server_tls == "off":
        server.add_insecure_port(address)
    else:
        server.add_secure_port(address, grpc.ssl_server_credentials([(pem, pem)]))
    server.start()
    return server


def connect():
    options = [("grpc.ssl_target_name_override", "localhost"), ("grpc.enable_http_proxy", 0)]
    if client_tls == "plain":
        return grpc.insecure_channel(front, options)
    return grpc.secure_channel(front, grpc.ssl_channel_credentials(pem), options)


servers = [serve(address) for address in (behind, *others)]
with connect() as channel:
    places = Counter(channel.unary_unary("/t/Where")(b"", timeout=60) for _ in range(10))
    print("spread", *places.values())
    calls = [channel.unary_unary("/t/Who").future(b"", timeout=60) for _ in range(50)]
    print("unary", *{(c.result().decode(), dict(c.trailing_metadata())["cost"]) for c in calls})
    failed = channel.unary_unary("/t/Fail").future(b"", timeout=60)
    print("error", failed.code().name, failed.details())
    said = queue.Queue()  # each message waits for the answer to the one before
    heard = channel.stream_stream("/t/Echo")(iter(said.get, None), timeout=60)
    for size in 1, 2_000_000, 3:
        said.put(bytes(size))
        print("echo", len(next(heard)))
    said.put(None)
    print("end", list(heard), heard.code().name)
for server in servers:
    server.stop(0).wait()
