import { asBuffer, type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { type ReserveShare, reserveShares, withoutBlocks } from '../../core/contracts/store-reserve.ts'
import {
  type LeaseId,
  type LeaseStatus,
  type RangeReply,
  type RangeRequest,
  storeLimits,
  type TxnReply,
} from '../../core/contracts/store.ts'
import type { Random } from '../../core/contracts/world.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import type { Attempt, Calls } from '../polling/calls.ts'
import { refusalError } from '../polling/refusals.ts'
import type {
  Batches,
  HistoryPage,
  HistoryQuery,
  Outgoing,
  ServerCommands,
  ServerMutation,
} from '../polling/server.ts'
import { ChangesReader } from './changes.ts'
import {
  bufferOf,
  bytesOf,
  commandArgs,
  flag,
  type RawTxnReply,
  txnArgs,
  txnReplyOf,
} from './command-args.ts'
import { headedOf } from './key-values.ts'
import type { RedisArgument } from './library.ts'
import type { Place } from './place.ts'
import { RangeReader } from './range-reader.ts'
import type { ScriptCall } from './redis-connection.ts'
import { type Script, scripts } from './script.ts'

const leasesPerSweep = 500
const purgedPerStep = 1_000
/** How long compacted events stay readable, for watches that are up to date. */
const graceMs = 10_000
/** On a full server, room matters more than sparing slow watchers a resync. */
const graceWhenFullMs = 500

/** Runs one script, once. Rejects with an `AlthingError`. */
export type RunScript = (attempt: Attempt, script: Script, args: readonly RedisArgument[]) => Promise<unknown>

/** One command as arguments of a script. */
interface EncodedCommand {
  readonly args: readonly RedisArgument[]
  /** Whether the command may make the store larger. A full server refuses it. */
  readonly grows: boolean
}

type RawLease = readonly [
  lease: number,
  ttlMs: number,
  remainingMs: number,
  count: number,
  keys: readonly Buffer[],
]

export interface RedisCommandsOptions {
  readonly calls: Calls<ScriptCall, unknown>
  readonly place: Place
  /** The most bytes of history, or 0 for no limit. The default depends on the server's memory. */
  readonly keepBytes?: number | undefined
  /** Checks that the server still provides the store's guarantees. Never rejects. */
  readonly inspect?: () => Promise<void>
  readonly reserveShare?: ReserveShare
  readonly connection?: { seenRevision: number }
}

/** The store's commands as calls of Lua scripts, for Redis or Valkey. Only these scripts change the store's keys. */
export class RedisCommands implements ServerCommands<ScriptCall, unknown, EncodedCommand, unknown> {
  readonly writes: Batches<EncodedCommand, unknown, ScriptCall, unknown>
  readonly gets: Batches<ByteString, RangeReply, ScriptCall, unknown>
  readonly broadcasts: Batches<Outgoing, unknown, ScriptCall, unknown>
  readonly #place: Place
  readonly #connection: { seenRevision: number }
  readonly #reserveShare: ReserveShare
  readonly #keepBytes: string
  readonly #run: RunScript
  readonly #changes: ChangesReader
  readonly #ranges: RangeReader
  readonly #inspect: () => Promise<void>
  /** The lease epoch at this client's first sweep, and empty until then. See `sweepMain`. */
  #firstLeaseEpoch = ''
  /** Whether a write was refused for lack of memory, and the history has not been purged since. */
  isFull = false

  constructor({
    calls,
    place,
    keepBytes = -1,
    inspect = () => Promise.resolve(),
    reserveShare = withoutBlocks,
    connection = { seenRevision: 0 },
  }: RedisCommandsOptions) {
    this.#connection = connection
    this.#reserveShare = reserveShare
    this.#keepBytes = String(keepBytes)
    this.writes = writeBatches(place, calls.world.random, this.#keepBytes)
    this.gets = getBatches(place)
    this.broadcasts = broadcastBatches(place)
    this.#place = place
    this.#run = (attempt, script, args) => calls.run(() => ({ script, args }), attempt)
    this.#changes = new ChangesReader(this.#run)
    this.#ranges = new RangeReader(this.#run, this.#changes)
    this.#inspect = inspect
  }

  commandOf(mutation: ServerMutation): EncodedCommand {
    const grows =
      mutation.type === 'txn'
        ? [...mutation.then, ...mutation.else].some(({ op }) => op === 'put')
        : mutation.type === 'grantLease'
    const share = mutation.type === 'txn' ? this.#reserveShare(mutation) : reserveShares.upkeep
    return { args: [String(share), ...commandArgs(mutation)], grows }
  }

  txnReplyOf(reply: unknown, txn: TxnMutation): TxnReply {
    const [head] = reply as readonly unknown[]
    if (typeof head !== 'number' && String(head) === 'no-space') this.isFull = true
    const decoded = txnReplyOf(accepted(reply) as RawTxnReply, txn)
    this.#connection.seenRevision = Math.max(this.#connection.seenRevision, decoded.revision)
    return decoded
  }

  numberOf(reply: unknown): number {
    return accepted(reply)[0] as number
  }

  async readTxn(txn: TxnMutation, attempt: Attempt): Promise<TxnReply> {
    const args = [String(storeLimits.rangeReplyBytesMax), ...txnArgs(txn)]
    return this.txnReplyOf(await this.#run(attempt, scripts.readTxn, args), txn)
  }

  range(request: RangeRequest, attempt: Attempt, maxBytes?: number): Promise<RangeReply> {
    return this.#ranges.range(request, attempt, maxBytes)
  }

  async keepAlive(leases: readonly LeaseId[], attempt: Attempt): Promise<readonly number[]> {
    return (await this.#run(attempt, scripts.keepAlive, leases.map(String))) as number[]
  }

  /** Reads the leases in pages, so the result is not one snapshot. */
  async leases(attempt: Attempt, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const found = new Map<LeaseId, LeaseStatus>()
    let cursor = '0'
    do {
      const [next, ...page] = (await this.#run(attempt, scripts.leases, [
        cursor,
        ...(ids ?? []).map(String),
      ])) as [Buffer, ...RawLease[]]
      for (const [lease, ttlMs, remainingMs, count, shown] of page) {
        const isWhole = shown.length === count
        const keys = isWhole ? shown : await this.#run(attempt, scripts.leaseKeys, [String(lease)])
        found.set(lease, { lease, ttlMs, remainingMs, keys: (keys as Buffer[]).map(byteStringFromBytes) })
      }
      cursor = next.toString()
    } while (cursor !== '0')
    return [...found.values()].sort((a, b) => a.lease - b.lease)
  }

  async compact(revision: number, attempt: Attempt): Promise<number> {
    return this.numberOf(await this.#run(attempt, scripts.compact, [String(revision)]))
  }

  history(query: HistoryQuery, attempt: Attempt): Promise<HistoryPage> {
    return this.#changes.page(attempt, query)
  }

  async endLeases(attempt: Attempt): Promise<number | undefined> {
    const args = [this.#place.channel, String(leasesPerSweep), this.#firstLeaseEpoch, this.#keepBytes]
    const [epoch, nextMs] = (await this.#run(attempt, scripts.sweep, args)) as [number, number?]
    this.#firstLeaseEpoch ||= String(epoch)
    return nextMs
  }

  /** Compacts and purges one step. Once everything is purged, it also checks the server's settings. */
  async shortenHistory({ keepRevisions, keepMs }: HistoryBounds, attempt: Attempt): Promise<boolean> {
    await this.#run(attempt, scripts.mark, [String(keepRevisions), String(keepMs)])
    const waitMs = this.isFull ? graceWhenFullMs : graceMs
    const hasMore = (await this.#run(attempt, scripts.purge, [String(purgedPerStep), String(waitMs)])) === 1
    if (hasMore) return true
    this.isFull = false
    await this.#inspect()
    return false
  }
}

/** Batches one client's writes. Each batch has a number, by which the server recognises a retry. */
function writeBatches(place: Place, random: Random, keepBytes: string): RedisCommands['writes'] {
  const session = place.session(Buffer.from(random.bytes(16)).toString('hex'))
  return {
    bytesOf: ({ args }) => bytesOf(args),
    callOf: (commands, number, isRepeat) => ({
      script: scripts.apply,
      session,
      args: [
        place.channel,
        String(number),
        flag(isRepeat),
        flag(commands.some(({ grows }) => grows)),
        String(storeLimits.rangeReplyBytesMax),
        String(commands.length),
        ...commands.flatMap(({ args }) => args),
        keepBytes,
      ],
    }),
    repliesOf: (reply) => reply as readonly unknown[],
  }
}

/** Batches reads of single keys. They share one snapshot, which is newer than each caller's request. */
function getBatches(place: Place): RedisCommands['gets'] {
  return {
    bytesOf: (key) => key.length,
    callOf: (keys) => ({ script: scripts.gets, keys: place.keysOfGets, args: keys.map(bufferOf) }),
    repliesOf: (reply, keys) => {
      const [revision, ...parts] = reply as [number, ...Buffer[]]
      return keys.slice(0, parts.length / 2).map((key, i) => {
        const [head, record] = parts.slice(2 * i, 2 * i + 2) as [Buffer, Buffer]
        const kvs = head.byteLength === 0 ? [] : [headedOf(key, head, record)]
        return { revision, kvs, count: kvs.length, more: false }
      })
    },
  }
}

function broadcastBatches({ broadcasts }: Place): RedisCommands['broadcasts'] {
  return {
    bytesOf: ({ bytes }) => bytes.length,
    callOf: (messages) => ({
      script: scripts.broadcast,
      args: [
        broadcasts,
        ...messages.flatMap(({ bytes, to }) => [
          to === undefined ? broadcasts : `${broadcasts}:${to}`,
          asBuffer(bytes),
        ]),
      ],
    }),
    repliesOf: (answer) => answer as readonly unknown[],
  }
}

/** Returns the reply, or throws if it is a refusal of the form `[name, ...numbers]`. */
function accepted(reply: unknown): readonly unknown[] {
  const [name, first, second] = reply as readonly [unknown, number?, number?]
  if (!Buffer.isBuffer(name)) return reply as readonly unknown[]
  throw refusalOf(name.toString(), first, second)
}

export function refusalOf(name: string, first = 0, second = 0): Error {
  switch (name) {
    case 'too-many':
      return refusal(
        'too-large',
        `the transaction would delete ${first} keys, but at most ${second} are allowed here: delete smaller ranges`,
        { limit: second },
      )
    case 'too-far':
      return refusal(
        'too-large',
        `a transaction cannot read at revision ${first}: there are more than ${second} newer ones. Read it by itself, outside the transaction`,
        { limit: second },
      )
    case 'lease-full':
      return refusal('no-space', `lease ${first} has ${second} keys, the most allowed`, { limit: second })
    case 'too-many-leases':
      return refusal(
        'no-space',
        `there are ${first} leases, the most allowed in one store, so no new lease is granted`,
        { limit: first },
      )
    case 'no-space':
      return refusal(
        'no-space',
        'the memory of the server is full (maxmemory): delete keys, compact, or raise maxmemory',
      )
    default:
      return refusalError(name, first, second)
  }
}
