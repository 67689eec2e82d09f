# Usage: python greet.py HOST PORT, in a directory with greeting.capnp and go-capnp's std/go.capnp.
import asyncio
import sys

import capnp

schema = capnp.load("greeting.capnp", imports=["."])


async def main(host, port):
    connection = await capnp.AsyncIoStream.create_connection(host=host, port=port)
    client = capnp.TwoPartyClient(connection)
    greeter = client.bootstrap().cast_as(schema.Greeter)
    result = await greeter.greet("Python")
    print(result.greeting)


asyncio.run(capnp.run(main(sys.argv[1], int(sys.argv[2]))))
