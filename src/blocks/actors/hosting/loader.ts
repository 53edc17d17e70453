import { AdmissionQueue } from '../../../core/admission/admission-queue.ts'
import { byteStringFromText, textFromBytes } from '../../../core/base/bytes.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { type KeyValue, limitsOf } from '../../../core/contracts/store.ts'
import type { SchemaRecord } from '../actor-keys.ts'
import { type AnyState, frozenJson } from '../actor-kind.ts'
import type { ActorParts } from '../actor-parts.ts'
import { inTraceOf } from './batch-trace.ts'
import { Batcher, type Beat } from './batcher.ts'
import type { Cell } from './cell.ts'
import type { OtherVersion } from './migration.ts'
import type { OwnerReads } from './owner-reads.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import { kvsOf } from '../homes/locator.ts'

export interface LoaderOptions {
  readonly reads: OwnerReads
  readonly lingerMs: number
  commits(): Beat | undefined
  schema(): SchemaRecord | undefined
  loaded(cell: Cell, state: AnyState, other: OtherVersion | undefined): void
  /** Without an error, its calls are sent again. */
  failed(cell: Cell, error: unknown): void
}

/** A home that takes longer does not hold up the actors of the others. */
const slowHomeMs = 250
/** A transaction loads only a few dozen actors, and after a takeover nearly every call wakes one. */
const lanes = 8

/** Reads the parts of waking actors, many in one transaction. The rest wait for admission, as after a takeover. */
export class Loader {
  readonly #parts: ActorParts
  readonly #options: LoaderOptions
  readonly #batcher: Batcher<Cell>
  readonly #queue: AdmissionQueue

  constructor(parts: ActorParts, options: LoaderOptions) {
    this.#parts = parts
    this.#options = options
    const { txnOperationsMax } = limitsOf(parts.store.capabilities)
    const fullCount = Math.max(1, Math.floor(txnOperationsMax / Math.max(1, parts.kind.parts.size)))
    this.#batcher = new Batcher({
      world: parts.world,
      lanes,
      fullCount,
      lingerMs: options.lingerMs,
      leader: options.commits,
      fit: () => {
        const former = this.#formerParts()
        return former === undefined
          ? fullCount
          : Math.max(1, Math.floor(txnOperationsMax / (parts.kind.parts.size + former.length + 1)))
      },
      run: async (cells) => {
        await this.#loadAll(cells.filter(({ phase }) => phase === 'waking'))
        for (let left = cells.length; left > 0; left--) this.#queue.leave()
      },
    })
    this.#queue = new AdmissionQueue(parts.world, {
      place: `actors ${parts.kind.name} waking`,
      concurrency: 2 * lanes * fullCount,
      sliceMs: Infinity,
    })
  }

  add(cell: Cell): void {
    if (this.#queue.tryEnter()) return this.#batcher.add(cell)
    this.#queue.wait({
      caller: cell.mailbox?.[0]?.caller,
      isFinishing: cell.mailbox?.[0]?.mailKey !== undefined,
      get deadlineMs() {
        return cell.mailbox?.at(-1)?.deadlineMs
      },
      start: () => this.#batcher.add(cell),
      refuse: (error) => this.#options.failed(cell, error.code === 'overloaded' ? error : undefined),
    })
  }

  close(): void {
    this.#batcher.clear()
    this.#queue.refuseAll(refusal('closed', 'the actor host has stopped'))
  }

  #loadAll(cells: readonly Cell[]): Promise<void> {
    const seats = new Set(cells.map(({ partition }) => partition.seat))
    if (seats.size === 1 && seats.has(undefined)) return this.#load(cells)
    const loads = [...seats].map((seat) =>
      this.#load(cells.filter(({ partition }) => partition.seat === seat)),
    )
    return settledWithin(this.#parts.world, Promise.all(loads), slowHomeMs, false)
  }

  async #load(cells: readonly Cell[]): Promise<void> {
    const former = this.#formerParts()
    const keys = cells.flatMap((cell) => this.#keysOf(cell, former))
    const requests = () => cells.flatMap(({ mailbox = [] }) => mailbox)
    const found = await inTraceOf(requests, () => this.#readTogether(cells[0] as Cell, keys)).catch(
      () => undefined,
    )
    const partCount = keys.length / cells.length
    for (const [index, cell] of cells.entries()) {
      if (cell.phase !== 'waking') continue
      let state: AnyState
      let other: OtherVersion | undefined
      try {
        // One actor that is too large or forbidden does not keep the others asleep.
        const kvs =
          found?.slice(index * partCount, (index + 1) * partCount) ??
          (await this.#readSingly(cell, this.#keysOf(cell, former)))
        state = this.#stateOf(kvs)
        other = former && this.#otherVersion(kvs, former)
      } catch (error) {
        this.#options.failed(cell, error)
        continue
      }
      this.#options.loaded(cell, state, other)
    }
  }

  /** The fields that a migration may need. `undefined` while no host has had a version, so that most types read nothing extra. */
  #formerParts(): string[] | undefined {
    const { kind } = this.#parts
    const { version = 1, parts = [] } = this.#options.schema() ?? {}
    return Math.max(version, kind.version) === 1 ? undefined : parts.filter((part) => !kind.parts.has(part))
  }

  #keysOf({ id, partition }: Cell, former: readonly string[] | undefined): string[] {
    const { parts, prefix, keys } = this.#parts.kind
    const bytes = byteStringFromText(id)
    const own = [...parts.values()].map((start) => start + bytes)
    if (former === undefined) return own
    return [
      ...own,
      ...former.map((part) => byteStringFromText(`${prefix}${part}/${id}`)),
      keys.data(partition.index, id, 'version'),
    ]
  }

  #otherVersion(kvs: readonly (KeyValue | undefined)[], parts: readonly string[]): OtherVersion | undefined {
    const { kind } = this.#parts
    const stamp = kvs.at(-1)
    const version = stamp === undefined ? 1 : Number(valueOf(stamp))
    if (version === kind.version || kvs.every((kv) => kv === undefined)) return undefined
    const former = parts.flatMap((part, index) => {
      const kv = kvs[kind.parts.size + index]
      return kv === undefined ? [] : [[part, valueOf(kv)] as const]
    })
    return { version, former: Object.fromEntries(former) }
  }

  /** `undefined` when the reply was cut. */
  async #readTogether(
    { partition }: Cell,
    keys: readonly string[],
  ): Promise<(KeyValue | undefined)[] | undefined> {
    if (keys.length === 0) return []
    const { replies } = await this.#options.reads.read(
      partition,
      keys.map((key) => ({ op: 'range', key })),
    )
    if (replies.some((reply) => reply.op !== 'range' || reply.more)) return undefined
    return replies.map((reply) => (reply.op === 'range' ? reply.kvs[0] : undefined))
  }

  /** Only this host writes these keys, so they need not be read at one revision. */
  async #readSingly({ partition }: Cell, keys: readonly string[]): Promise<(KeyValue | undefined)[]> {
    const read = (key: string) => this.#options.reads.read(partition, [{ op: 'range', key }])
    return (await Promise.all(keys.map(read))).map((reply) => kvsOf(reply)[0])
  }

  #stateOf(kvs: readonly (KeyValue | undefined)[]): AnyState {
    const { defaults, parts } = this.#parts.kind
    if (kvs.every((kv) => kv === undefined)) return defaults
    const state = { ...defaults }
    let index = 0
    for (const part of parts.keys()) {
      const kv = kvs[index++]
      if (kv !== undefined) state[part] = valueOf(kv)
    }
    return Object.freeze(state)
  }
}

function valueOf({ key, value }: KeyValue): unknown {
  try {
    return frozenJson(key, parseExactJson(textFromBytes(value)))
  } catch {
    throw refusal(
      'corrupt',
      `the actor cannot be loaded, because the value of ${key} is not JSON; repair that key or destroy the actor`,
    )
  }
}
