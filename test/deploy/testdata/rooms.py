"""A chat in rooms, which works only if all members of a room are on one server.

rooms.py serve ADDRESS   relays each message to the others in its room
rooms.py host ROOM       stays in a room, reconnects, and prints what happens
rooms.py meet ROOM...    lets three guests meet in each room, and prints its server
"""

import asyncio
import collections
import http
import ssl
import sys
import urllib.parse

import websockets


async def serve(address):
    rooms = collections.defaultdict(set)

    async def health(path, _):
        if path == "/health":
            return http.HTTPStatus.OK, [], b""

    async def member(socket):
        room = rooms[urllib.parse.parse_qs(urllib.parse.urlsplit(socket.path).query)["room"][0]]
        room.add(socket)
        try:
            await socket.send(address)
            async for message in socket:
                websockets.broadcast(room - {socket}, message)
        finally:
            room.remove(socket)

    async with websockets.serve(member, address, 8080, process_request=health):
        await asyncio.Future()


def join(room, source, **options):
    return websockets.connect(
        "wss://www.example.com/?room=" + room,
        host="10.0.0.10",
        port=443,
        server_hostname="www.example.com",
        ssl=ssl.create_default_context(cafile="www.pem"),
        local_addr=(f"10.0.2.{source}", 0),
        **options,
    )


async def host(room):
    while True:
        try:
            async with join(room, 101, ping_interval=1, ping_timeout=None, open_timeout=3) as socket:
                print("joined", await socket.recv(), flush=True)
                async for message in socket:
                    print("heard", message, flush=True)
        except (OSError, asyncio.TimeoutError, websockets.WebSocketException) as error:
            print(repr(error), file=sys.stderr)
            await asyncio.sleep(0.3)


async def meet(*rooms):
    for room in rooms:
        guests = await asyncio.gather(*(join(room, source) for source in (102, 103, 104)))
        servers = {await guest.recv() for guest in guests}
        assert len(servers) == 1, f"room {room} is split: {servers}"
        await guests[0].send("hello")
        for guest in guests[1:]:
            assert await asyncio.wait_for(guest.recv(), 10) == "hello"
        await asyncio.gather(*(guest.close() for guest in guests))
        print(room, *servers)


asyncio.run({"serve": serve, "host": host, "meet": meet}[sys.argv[1]](*sys.argv[2:]))
