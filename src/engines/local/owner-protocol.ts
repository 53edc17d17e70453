// Calls to the process that owns a `file:` store. Each call has a connection of its own, and closing it cancels the
// call. The client sends a request, then the items of a body if it has one. The owner answers with items.
// A process that shares the folder makes too many calls for that, and sends them as the body of one long call.
import { asBuffer } from '../../core/base/bytes.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { type ErrorJson, errorFromJson } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { Broadcast, Store } from '../../core/contracts/store.ts'
import type { MessageSocket } from '../../world/owner-socket.ts'

export const ownerProtocol = 1

export interface Contracts {
  store: Store
  broadcast: Broadcast
  jobs: JobStore
  log: Log
  blobs: Blobs
}

export type Items = AsyncIterable<unknown> | Iterable<unknown>

export type Target = keyof Contracts

export type OwnerRequest = readonly [
  version: number,
  target: Target,
  method: string,
  args: readonly unknown[],
  options: object,
]
type Message = readonly ['item', unknown] | readonly ['end'] | readonly ['error', ErrorJson]

/** Begins a call whose body is numbered requests, and whose items, after the first, are their answers. */
export const lineOpening: OwnerRequest = [ownerProtocol, 'store', 'line', [], {}]
/** `open` and `next` are answered with a stream's next item, so a slow reader holds the stream back. */
export type LineRequest =
  readonly [id: number, 'call' | 'open', OwnerRequest] | readonly [id: number, 'next' | 'cancel']
export type LineAnswer = readonly [id: number, 'item', unknown] | readonly [id: number, 'error', ErrorJson]

export function isReadMethod(method: string): boolean {
  return /^(describe|range|leases|watch|events|get|head|list.*|status|state|queues|topics|read|offsetAt)$/.test(
    method,
  )
}

/** The answer to `describe`: a contract's constants, and which of its plain methods the owner has. */
export interface Description {
  readonly fields: object
  readonly methods: readonly string[]
}

/** The methods that take and return plain data, each with the number of arguments before its options. */
export const plainMethods: {
  readonly [Each in Target]: { readonly [Method in keyof Contracts[Each]]?: number }
} = {
  store: { range: 1, txn: 1, grantLease: 1, keepLeaseAlive: 1, revokeLease: 1, leases: 0, compact: 1 },
  broadcast: { send: 1 },
  jobs: { get: 2, list: 2, status: 1, queues: 0 },
  log: {
    create: 1,
    topics: 0,
    remove: 1,
    append: 2,
    read: 2,
    state: 1,
    offsetAt: 2,
    trim: 2,
    endTransaction: 2,
  },
  blobs: {
    head: 1,
    list: 0,
    delete: 1,
    beginUpload: 1,
    listParts: 1,
    completeUpload: 2,
    abortUpload: 1,
    listUploads: 1,
    raiseFence: 1,
  },
}

/**
 * Encodes as JSON with tagged arrays. MessagePack would alter `__proto__` and lone surrogates, and V8's own format
 * differs between runtimes.
 */
export function encode(message: OwnerRequest | Message): Uint8Array {
  return Buffer.from(JSON.stringify(tagged(message)))
}

export function decode(bytes: Uint8Array): unknown {
  return untagged(JSON.parse(asBuffer(bytes).toString()))
}

function tagged(value: unknown): unknown {
  if (value === undefined) return []
  if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)]
  if (typeof value !== 'object' || value === null) return value
  if (ArrayBuffer.isView(value)) return ['bytes', asBuffer(value as Uint8Array).toString('base64')]
  return Array.isArray(value) ? ['list', value.map(tagged)] : changeFields({ ...value }, tagged)
}

function untagged(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (!Array.isArray(value)) return changeFields(value, untagged)
  const [tag, content] = value as unknown[]
  if (tag === 'number') return Number(content)
  if (tag === 'bytes') return new Uint8Array(Buffer.from(String(content), 'base64'))
  return tag === 'list' ? (content as unknown[]).map(untagged) : undefined
}

function changeFields(object: object, change: (field: unknown) => unknown): object {
  const fields = object as Record<string, unknown>
  for (const name of Object.keys(fields)) fields[name] = change(fields[name])
  return fields
}

export async function sendItems(socket: MessageSocket, items: Items): Promise<void> {
  for await (const item of items) {
    await socket.send(encode(['item', item]))
    if (socket.closed.aborted) return
  }
  await socket.send(encode(['end']))
}

/** Throws unless the other side marks the end, so a partial body is never taken for a whole one. */
export async function* receiveItems(socket: MessageSocket): AsyncGenerator<unknown> {
  for (;;) {
    const { value } = await socket.messages.next()
    if (value === undefined) throw new Error("the connection to the data folder's control socket was closed")
    const message = decode(value) as Message
    if (message[0] === 'end') return
    if (message[0] !== 'item') throw errorFromJson(message[1])
    yield message[1]
  }
}
