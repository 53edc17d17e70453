import { textHash } from '../../core/base/text-hash.ts'
import { fencedTxn, fencesOf, staleToken } from '../../core/contracts/fenced-txn.ts'
import type {
  PlainKeys,
  PlainNotices,
  PlainPage,
  PlainReply,
  PlainStep,
  PlainValue,
  TakenTokens,
  TokenRequest,
} from '../../core/contracts/plain-keys.ts'
import type { CallOptions, Fence, Store, WriteOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { randomId } from '../../core/block/names.ts'
import { BatchQueue } from '../polling/batch-queue.ts'
import { Calls } from '../polling/calls.ts'
import type { Batches } from '../polling/server.ts'
import { bufferOf, bytesOf } from './command-args.ts'
import type { RedisArgument } from './library.ts'
import { refusalOf } from './redis-commands.ts'
import type { LinkCall, RedisConnection } from './redis-connection.ts'
import { headScript, scanScript, takeScript, writeScript } from './scripts/plain.ts'
import { refusal } from '../../core/contracts/errors.ts'

export interface RedisPlainKeysParts {
  readonly world: World
  readonly store: Store
  readonly connection: RedisConnection
  readonly timeoutMs: number
  readonly partitions: number
  readonly mayEvict: boolean
  /** All databases of a server share its channels. */
  readonly database: number
  /** Tokens begin above this revision of the store, which may have issued earlier ones. */
  readonly revision: number
  makeRoom(): void
}

interface Write {
  readonly keys: readonly string[]
  readonly args: readonly RedisArgument[]
}

type Take = readonly [key: string, request: readonly number[]]
type Taken = readonly [tokens: number, debtUs: number, state: number]

interface Partition {
  readonly prefix: string
  readonly gets: BatchQueue<string, Buffer | null, LinkCall, unknown>
  readonly takes: BatchQueue<Take, Taken, LinkCall, unknown>
  readonly writes: BatchQueue<Write, PlainReply, LinkCall, unknown>
}

/**
 * The letter of each step in the write script. A capital means that the step has no key. There are two more: `F`
 * checks a fence, and `G` refuses the write if the server is full.
 */
const letters = {
  expect: 'e',
  expectMember: 'm',
  put: 'p',
  delete: 'd',
  expire: 'x',
  addMember: 'a',
  removeMember: 'r',
  notify: 'N',
  nextToken: 'T',
} as const
const revisionBytes = 8
const takeModes = { all: 1, force: 2 } as const
/** What a write's reply has in place of a revision. Any other negative number means that the server is full. */
const statuses = { conditionFailed: 0, staleFence: -2 } as const

/**
 * Plain keys for caches, rate limits and web sessions: ordinary Redis keys without history. A value is a string that
 * begins with its revision. Each partition has its own hash tag, except that a sole partition uses the store's.
 */
export class RedisPlainKeys implements PlainKeys {
  readonly partitions: number
  readonly mayEvict: boolean
  readonly #parts: RedisPlainKeysParts
  readonly #calls: Calls<LinkCall, unknown>
  readonly #channel: string
  readonly #partitions: readonly Partition[]

  constructor(parts: RedisPlainKeysParts) {
    const { world, connection, partitions } = parts
    this.partitions = partitions
    this.mayEvict = parts.mayEvict
    this.#parts = parts
    this.#calls = new Calls<LinkCall, unknown>(world, connection, parts.timeoutMs)
    this.#channel = `{${connection.name}}:notices:${parts.database}`
    this.#partitions = Array.from({ length: partitions }, (_, partition) => this.#open(partition))
    connection.closing.addEventListener('abort', () => {
      for (const queue of this.#partitions.flatMap(({ gets, takes, writes }) => [gets, takes, writes]))
        queue.close()
      this.#calls.close()
    })
  }

  partitionOf(text: string): number {
    return this.partitions === 1 ? 0 : (textHash(text) >>> 0) % this.partitions
  }

  async get(partition: number, key: string, options: CallOptions = {}): Promise<PlainValue | undefined> {
    const { prefix, gets } = this.#at(partition)
    const found = await gets.submit(prefix + key, options)
    if (found === null || found.length < revisionBytes) return undefined
    return { revision: found.readDoubleBE(0), value: found.toString('utf8', revisionBytes) }
  }

  async write(
    partition: number,
    steps: readonly PlainStep[],
    options: WriteOptions = {},
  ): Promise<PlainReply | undefined> {
    const { prefix, writes } = this.#at(partition)
    const fences = options.fence === undefined ? [] : fencesOf(options.fence)
    const keys: string[] = []
    const args: RedisArgument[] = []
    if (this.partitions === 1) for (const { key, token } of fences) args.push(`F${token}`, bufferOf(key))
    // With several partitions the fence is in another Cluster slot, so it is checked first.
    else if (fences.length > 0) await fencedTxn(this.#parts.store, fences, {}, { signal: options.signal })
    if (steps.some((step) => step.op === 'put' && step.value !== '')) args.push('G', '')
    for (const step of steps) {
      if ('key' in step) keys.push(prefix + step.key)
      args.push(`${letters[step.op]}${numberOf(step)}`, 'value' in step ? step.value : '')
    }
    args.push('')
    const reply = await writes.submit({ keys, args }, options)
    if (reply[0] === statuses.staleFence) throw staleToken(fences[reply[1] as number] as Fence)
    if (reply[0] >= 0) return reply[0] === statuses.conditionFailed ? undefined : reply
    this.#parts.makeRoom()
    throw refusalOf('no-space')
  }

  async take(key: string, request: TokenRequest, options: CallOptions = {}): Promise<TakenTokens> {
    const { calls, everyMs, wanted, unused } = request
    const { prefix, takes } = this.#at(this.partitionOf(key))
    const everyUs = Math.round(everyMs * 1_000)
    const numbers = [calls, everyUs, wanted, unused, unused === 0 ? 0 : request.state]
    if (request.mode !== undefined) numbers.push(takeModes[request.mode])
    const [taken, debtUs, state] = await takes.submit([prefix + key, numbers], options)
    return { taken, left: (calls * (everyUs - debtUs)) / everyUs, state }
  }

  async members(
    partition: number,
    key: string,
    limit: number,
    options?: CallOptions,
  ): Promise<readonly string[]> {
    const args = [this.#at(partition).prefix + key, '0', String(limit - 1)]
    return (await this.#read<Buffer[]>((link) => link.read('zrange', args), options)).map(String)
  }

  async hasMember(partition: number, key: string, member: string, options?: CallOptions): Promise<boolean> {
    const args = [this.#at(partition).prefix + key, member]
    return (await this.#read((link) => link.read('zscore', args), options)) !== null
  }

  /** Scans each server once, although several partitions may be on it. `node` is the id of the server's process. */
  async *scan(start: string, options?: CallOptions, onMore?: () => void): AsyncIterable<PlainPage> {
    const pattern = `${this.#prefixOf('*')}${start.replace(/[*?[\\]/g, '\\$&')}*`
    const scanned = new Set<string>()
    for (const { prefix } of this.#partitions) {
      for (let [node, cursor] = ['', '0']; !scanned.has(node);) {
        const call: LinkCall = (link) => link.run(scanScript, [`${prefix}head`], [cursor, pattern])
        const [run, [next, keys]] = await this.#read<[Buffer, [Buffer, Buffer[]]]>(call, options)
        // After a failover the cursor means nothing.
        const isValid = cursor === '0' || String(run) === node
        node = String(run)
        cursor = isValid ? String(next) : '0'
        if (!scanned.has(node)) yield* pagesOf(keys.map(String))
        if (isValid && cursor === '0') scanned.add(node)
        else if (!scanned.has(node)) onMore?.()
      }
    }
  }

  /** Reads each partition's head: three doubles, which are its revision, its last notice and its last token. */
  heads(options: CallOptions = {}): ReturnType<PlainKeys['heads']> {
    return Promise.all(
      this.#partitions.map(async ({ prefix, gets }) => {
        const key = `${prefix}head`
        const head =
          (await gets.submit(key, options)) ??
          (await this.#read<Buffer>((link) => link.run(headScript, [key], []), options))
        return { noticed: head.readDoubleBE(8), token: head.readDoubleBE(16) }
      }),
    )
  }

  listen(events: Parameters<PlainKeys['listen']>[0]): () => void {
    const heard = (message: Uint8Array): void => events.heard(noticesIn(String(message)))
    return this.#parts.connection.subscribe(this.#channel, { ...events, heard })
  }

  async #read<Reply>(call: LinkCall, options: CallOptions = {}): Promise<Reply> {
    return (await this.#calls.repeat(options, (attempt) => this.#calls.run(() => call, attempt))) as Reply
  }

  #at(partition: number): Partition {
    // A store that is not open yet gives this partition. See `standInPlainKeys`.
    if (partition === -1) throw refusal('unavailable', 'the store was not open yet when this call began')
    return this.#partitions[partition] as Partition
  }

  #prefixOf(partition: number | '*'): string {
    return `{${this.#parts.connection.name}${this.partitions === 1 ? '' : `/${partition}`}}:`
  }

  #open(partition: number): Partition {
    const prefix = this.#prefixOf(partition)
    const session = `${prefix}session:${randomId(this.#parts.world)}`
    const gets: Batches<string, Buffer | null, LinkCall, unknown> = {
      bytesOf: (key) => key.length,
      callOf: (keys) => (link) => link.read('mget', keys),
      repliesOf: (answer) => answer as (Buffer | null)[],
      // A read must not overtake a write that was made just before it.
      readAlone: (key) =>
        writeQueue.isIdle
          ? (this.#parts.connection.idleLink?.read('get', [key]) as Promise<Buffer | null> | undefined)
          : undefined,
    }
    const takes: Batches<Take, Taken, LinkCall, unknown> = {
      bytesOf: ([key]) => key.length,
      callOf: (batch) => {
        const keys = batch.map(([key]) => key)
        const requests = batch.map(([, request]) => request)
        return (link) => link.run(takeScript, keys, [JSON.stringify(requests)])
      },
      repliesOf: (answer) => answer as Taken[],
    }
    const writes: Batches<Write, PlainReply, LinkCall, unknown> = {
      bytesOf: ({ args }) => bytesOf(args),
      callOf: (batch, number) => {
        const keys = [`${prefix}head`, session]
        const args: RedisArgument[] = [this.#channel, `${partition}`, `${number}`, `${this.#parts.revision}`]
        for (const write of batch) {
          keys.push(...write.keys)
          args.push(...write.args)
        }
        return (link) => link.run(writeScript, keys, args)
      },
      repliesOf: (answer) => answer as PlainReply[],
    }
    const writeQueue = new BatchQueue(this.#calls, writes, { isMutation: true, maxSent: 1 })
    return {
      prefix,
      gets: new BatchQueue(this.#calls, gets, { isMutation: false, maxSent: 4, requestsMax: 32 }),
      takes: new BatchQueue(this.#calls, takes, { isMutation: true, maxSent: 4, requestsMax: 32 }),
      writes: writeQueue,
    }
  }
}

function numberOf(step: PlainStep): number | '' {
  if (step.op === 'put' && step.ttlMs === Infinity) return ''
  // Redis would refuse an expiry outside these bounds, in the middle of the batch.
  if ('ttlMs' in step) return Math.min(2 ** 48, Math.max(1, Math.ceil(step.ttlMs)))
  return 'revision' in step ? step.revision : ''
}

function* pagesOf(found: readonly string[]): Iterable<PlainPage> {
  for (const [tag, keys] of Map.groupBy(found, (key) => key.slice(0, key.indexOf('}'))))
    yield { partition: Number(tag.split('/')[1] ?? 0), keys: keys.map((key) => key.slice(tag.length + 2)) }
}

/** Parses a message of lines. The first is `PARTITION AFTER`, and each further one is `REVISION TEXT`. */
function noticesIn(message: string): PlainNotices {
  const [first, ...notices] = message.split('\n').map((line) => {
    const at = line.indexOf(' ')
    return { revision: Number(line.slice(0, at)), value: line.slice(at + 1) }
  }) as [PlainValue, ...PlainValue[]]
  return { partition: first.revision, after: Number(first.value), notices }
}
