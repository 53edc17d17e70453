import { setImmediate } from 'node:timers/promises'
import { frameTypes, payloadBytesMax, words } from '../../../src/interop/etcd/grpc/http2/frames.ts'
import { encodeHeaders } from '../../../src/interop/etcd/grpc/http2/hpack.ts'
import type { Http2Stream } from '../../../src/interop/etcd/grpc/http2/http2-stream.ts'
import {
  frameOf,
  opening,
  RawClient,
  request,
  settings,
} from '../../../src/interop/etcd/grpc/http2/raw-client.test-support.ts'
import { type FuzzTarget, normalized, PropertyViolation } from '../fuzz-target.ts'

const ok = encodeHeaders({ ':status': '200' })
const trailers = encodeHeaders({ 'grpc-status': '0' })

/** The requests that `input` makes and the refusals that it gets, from a server that echoes. */
function converse(input: Buffer, chunkBytes: number): { requests: string; client: RawClient } {
  const requests: string[] = []
  let open = 0
  const serve = (stream: Http2Stream, done: () => void): void => {
    open++
    requests.push([...stream.headers].join())
    stream.listener = {
      received: (chunk) => void stream.write(chunk),
      inputEnded: () => stream.end(trailers),
      drained: () => undefined,
      closed: () => {
        open--
        done()
      },
    }
    stream.respond(ok)
  }
  const client = new RawClient({ serve, maxStreams: 1_000 }).send(opening)
  for (let at = 0; at < input.length; at += chunkBytes) client.send(input.subarray(at, at + chunkBytes))
  client.connection.destroy()
  if (client.logged.length > 0) throw new PropertyViolation('internal', JSON.stringify(client.logged))
  if (open !== 0 || client.connection.writer.unsentBytes !== 0)
    throw new PropertyViolation('leak', 'a stream outlives its connection')
  if (
    client.connection.writer.windowBytes < 0 ||
    client.frames.some(({ payload }) => payload.length > payloadBytesMax)
  )
    throw new PropertyViolation('bound', 'the server sends more than it may')
  return { requests: requests.join('\n'), client }
}

/** The frames of a client after its greeting: they are served, or refused with a code of HTTP/2. */
export function http2Target(): FuzzTarget {
  const run = async (input: Buffer): Promise<string> => {
    // The sockets of the last input are held until their events have run.
    await setImmediate()
    const { requests, client } = converse(input, input.length)
    // A stream may have closed between two chunks, and that changes how a late frame is refused.
    const cut = converse(input, 7)
    if (client.refusals.length + cut.client.refusals.length === 0 && requests !== cut.requests)
      throw new PropertyViolation('chunks', 'the cuts between chunks matter')
    const reason = client.frames.find(({ type }) => type === frameTypes.goAway)?.payload.toString('latin1', 8)
    return normalized(`${client.refusals.slice(0, 2).join()} ${reason ?? 'open'}`)
  }
  // The requests of RFC 7541, C.4.
  const blocks = [
    '828684418cf1e3c2e5f23a6ba0ab90f4ff',
    '828684be5886a8eb10649cbf',
    '828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf',
  ]
  const seeds = [
    blocks.map((digits, index) => frameOf(frameTypes.headers, 5, 2 * index + 1, Buffer.from(digits, 'hex'))),
    [
      settings({ initialWindowSize: 3, headerTableSize: 0, maxFrameSize: 20_000 }),
      request(1, { 'content-length': '5' }),
      frameOf(frameTypes.data, 8, 1, Buffer.from('\x02value..')),
      frameOf(frameTypes.windowUpdate, 0, 1, words(9)),
      frameOf(frameTypes.headers, 5, 1, trailers),
      frameOf(frameTypes.ping, 0, 0, words(1, 2)),
    ],
    [
      frameOf(frameTypes.headers, 0x28, 1, Buffer.from('0100000000103f01838600', 'hex')),
      frameOf(frameTypes.continuation, 4, 1, Buffer.of(0x84)),
      frameOf(frameTypes.priority, 0, 3, Buffer.alloc(5)),
      frameOf(frameTypes.reset, 0, 1, words(8)),
      frameOf(frameTypes.windowUpdate, 0, 0, words(9)),
      frameOf(frameTypes.goAway, 0, 0, words(0, 0)),
    ],
  ].map((frames) => Buffer.concat(frames))
  return { name: 'http2-frames', area: 'wire', share: 1, seeds, maxInputBytes: 1_024, run }
}
