import { decodeCall } from '../../../src/interop/zookeeper/inbox.ts'
import { FrameSplitter, type Jute, JuteReader, JuteWriter } from '../../../src/interop/zookeeper/jute.ts'
import {
  connectRequest,
  operations,
  type Request,
  requestHeader,
} from '../../../src/interop/zookeeper/records.ts'
import { codecTarget, type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const data = Uint8Array.of(0, 1, 255)
const creation = { path: '/ä/b', data, acl: [{ perms: 31, scheme: 'world', id: 'anyone' }], flags: 3 }
const watches = { relativeZxid: 2 ** 40 + 1, data: ['/a'], exist: [], child: ['/b', '/c'] }
const requests: readonly (Request | undefined)[] = [
  undefined,
  { op: 'create2', body: creation },
  { op: 'getData', body: { path: '/a', watch: true } },
  { op: 'setACL', body: { path: '/a', acl: creation.acl, version: -1 } },
  { op: 'auth', body: { type: 0, scheme: 'digest', auth: data } },
  { op: 'setWatches2', body: { ...watches, persistent: ['/'], recursive: ['/d'] } },
  {
    op: 'multi',
    body: [
      { op: 'createTTL', body: { ...creation, ttl: -5 } },
      { op: 'setData', body: { path: '/a', data: null, version: 7 } },
      { op: 'check', body: { path: '/a', version: 8 } },
    ],
  },
]

function encodeRequest(request: Request | undefined): Buffer {
  const operation = request && operations[request.op]
  const writer = new JuteWriter().put(requestHeader, { xid: 1, opcode: operation?.opcode ?? 999 })
  if (operation !== undefined) writer.put(operation.request as Jute<unknown>, request?.body)
  return writer.finish()
}

function recordTarget<T>(name: string, type: Jute<T>, values: readonly T[]): FuzzTarget {
  const encode = (value: T): Buffer => new JuteWriter().put(type, value).finish()
  return codecTarget({
    name,
    area: 'wire',
    share: 1,
    values,
    encode,
    decode: (bytes) => type.read(new JuteReader(bytes)),
  })
}

/** The frames of a stream, and how it ends. */
function framesOf(stream: Buffer, chunkBytes: number): string[] {
  const splitter = new FrameSplitter()
  const found: string[] = []
  try {
    for (let at = 0; at < stream.length; at += chunkBytes) {
      splitter.push(stream.subarray(at, at + chunkBytes))
      for (let frame = splitter.next(200); frame !== undefined; frame = splitter.next(200))
        found.push(frame.toString('hex'))
    }
    return [...found, splitter.length === 0 ? 'whole' : 'cut off']
  } catch (error) {
    return [...found, refusal(error, ['corrupt'])]
  }
}

function frameTarget(): FuzzTarget {
  const frames = requests
    .map(encodeRequest)
    .map((bytes) => Buffer.concat([Buffer.of(0, 0, 0, bytes.length), bytes]))
  const run = (input: Buffer): string => {
    const atOnce = framesOf(input, input.length)
    if (atOnce.join() !== framesOf(input, 1 + (input.length % 7)).join())
      throw new PropertyViolation('chunks', 'the frames depend on how the bytes arrive')
    return `${atOnce.length} ${atOnce.at(-1)}`
  }
  return {
    name: 'zookeeper-frames',
    area: 'wire',
    share: 1,
    seeds: [Buffer.concat(frames)],
    maxInputBytes: 1_024,
    run,
  }
}

/** What the ZooKeeper door reads from clients, and a migration from a server. */
export function zooKeeperTargets(): FuzzTarget[] {
  const hello = {
    protocolVersion: 0,
    lastZxidSeen: 9,
    timeoutMs: 4_000,
    sessionId: -(2n ** 62n),
    password: data,
  }
  return [
    codecTarget({
      name: 'zookeeper-request',
      area: 'wire',
      share: 2,
      values: requests,
      encode: encodeRequest,
      decode: (bytes) => decodeCall(bytes, 0).request,
      kindOf: (request) => request?.op ?? 'unknown',
    }),
    recordTarget('zookeeper-connect', connectRequest, [
      { ...hello, readOnly: true },
      { ...hello, readOnly: undefined },
    ]),
    recordTarget('zookeeper-results', operations.multiRead.reply, [
      [
        { op: 'getChildren', body: { children: ['a', 'ü'] } },
        { op: 'error', body: { error: -101 } },
      ],
    ]),
    frameTarget(),
  ]
}
