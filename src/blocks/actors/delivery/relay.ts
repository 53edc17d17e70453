// Carries tells between partitions that may be in different stores ("homes"), once and in order. A channel alternates
// two transactions:
//
// - In the sender's home: if this host is the owner, delete the batch that the cursor names, and read the next.
// - In the receiver's home: if the cursor is unchanged, add that batch to the mail, and name it in the cursor.
//
// A repeat, or a former owner's delivery, finds the cursor changed. An outage holds up only the channels of its home.
// Sequence numbers would need a record for each sending actor, or would serialise a partition's commits.
import { detached } from '../../../core/base/async-context.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { bytesFromText, prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey, isAbsent, kvsOf } from '../../../core/block/key-operations.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { type KeyValue, limitsOf, type Operation } from '../../../core/contracts/store.ts'
import { actorKeys, orderOf } from '../actor-keys.ts'
import { Locator, passes } from '../homes/locator.ts'
import { sizeOf } from '../homes/mover-link.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'

/** The tells from one partition to another. */
interface Channel {
  readonly from: Partition
  readonly prefix: string
  readonly locator: Locator
  readonly to: number
  readonly cursorKey: string
  /** The ids in the last batch that arrived, separated by spaces. `undefined` if it must be read. */
  cursor: string | undefined
  /** True once the cursor's batch has been deleted at the sender. */
  isCleared: boolean
  isDirty: boolean
  isRunning: boolean
}

const batchSize = 100
const retryPauses = { minMs: 20, maxMs: 1_000 }

export class Relay {
  readonly #silo: Silo
  readonly #channels = new WeakMap<Partition, Map<string, Channel>>()
  readonly #locators: Map<string, Locator>

  constructor(silo: Silo) {
    this.#silo = silo
    this.#locators = new Map([['', silo.homes.locator]])
  }

  /** Call it when a key `relay/PARTITION/TYPE/TO/ORDER` has been stored. All but `ORDER` names its channel. */
  notify(from: Partition, key: string): void {
    const channel = this.#channelOf(from, key)
    channel.isDirty = true
    if (!channel.isRunning) detached(() => void this.#run(channel))
  }

  /** Finds the tells that were stored by other hosts, or while the partition was closed. */
  async open(from: Partition): Promise<void> {
    let span = prefixRange(this.#silo.kind.keys.of('relay', from.index))
    let hasMore = from.store.canMove || this.#silo.view.hasRelays === true
    await this.#repeat(
      from,
      () => hasMore,
      async () => {
        const { kvs } = await from.store.range({ ...span, limit: batchSize, keysOnly: true })
        for (const { key } of kvs) {
          this.notify(from, key)
          span = { ...span, key: prefixRange(prefixOf(key)).end }
        }
        hasMore = kvs.length === batchSize
        return true
      },
    )
  }

  #channelOf(from: Partition, key: string): Channel {
    const prefix = prefixOf(key)
    const channels = this.#channels.get(from) ?? new Map<string, Channel>()
    const known = channels.get(prefix)
    if (known !== undefined) return known
    const [type = '', number] = prefix.split('/').slice(-3)
    const to = Number(number)
    const locator = this.#locators.get(type) ?? new Locator(this.#silo.parts, actorKeys(nameOfSegment(type)))
    const cursorKey = locator.keys.of('heard', to, `${type === '' ? '' : this.#silo.kind.name}/${from.index}`)
    const idle = { cursor: undefined, isCleared: false, isDirty: false, isRunning: false }
    const channel = { from, prefix, locator, to, cursorKey, ...idle }
    this.#locators.set(type, locator)
    this.#channels.set(from, channels.set(prefix, channel))
    return channel
  }

  async #run(channel: Channel): Promise<void> {
    channel.isRunning = true
    await this.#repeat(
      channel.from,
      () => channel.isDirty || channel.cursor === undefined,
      () => this.#step(channel),
    )
    channel.isRunning = false
    if (channel.isDirty && channel.from.isOpen) void this.#run(channel)
  }

  /** Backs off after a step that throws or returns false. */
  async #repeat(from: Partition, isDue: () => boolean, step: () => Promise<boolean>): Promise<void> {
    for (let failures = 0; from.isOpen && isDue();) {
      const isDone = await step().catch((error: unknown) =>
        this.#silo.report("could not deliver messages to another actor's home; retrying", error),
      )
      if (isDone === true) failures = 0
      else await this.#silo.pause(backoffMs(this.#silo.world.random, retryPauses, failures++))
    }
  }

  /** Runs the channel's two transactions once. After a failure, the cursor is unknown and must be read again. */
  async #step(channel: Channel): Promise<boolean> {
    const { from, prefix } = channel
    const cursor = channel.cursor ?? (await this.#readCursor(channel))
    if (cursor === undefined) return false
    channel.cursor = undefined
    channel.isDirty = false
    const arrived = channel.isCleared || cursor === '' ? [] : cursor.split(' ')
    const next = { op: 'range', ...prefixRange(prefix), limit: batchSize, skipCount: true } as const
    const reply = await from.store.write({ then: [...arrived.map((id) => deleteKey(prefix + id)), next] })
    if (!reply.succeeded) return false
    const kvs = kvsOf(reply, -1)
    channel.isCleared = kvs.length === 0
    channel.isDirty ||= kvs.length > 0
    channel.cursor = kvs.length === 0 ? cursor : await this.#deliver(channel, cursor, kvs)
    return channel.cursor !== undefined
  }

  /** Reads the receiver's cursor. Returns `undefined` while its partition is moving, or paused for a backup. */
  async #readCursor(channel: Channel): Promise<string | undefined> {
    const { locator, to, cursorKey } = channel
    const { store, guard } = await locator.locate(to)
    const then = [guard.key, locator.keys.paused, cursorKey].map((key) => ({ op: 'range', key }) as const)
    const reply = await this.#silo.homes.linkTo(store).txn({ then })
    const [fence, paused, cursor] = then.map((_, index) => kvsOf(reply, index)[0])
    channel.isCleared = false
    if (!passes(guard, fence)) await locator.refresh()
    else if (paused === undefined) return cursor === undefined ? '' : textFromBytes(cursor.value)
    return undefined
  }

  /** Adds as many tells as fit to the receiver's mail. Returns the new cursor, or `undefined` if none was added. */
  async #deliver(
    { locator, to, cursorKey: key }: Channel,
    cursor: string,
    kvs: readonly KeyValue[],
  ): Promise<string | undefined> {
    const { store, guard } = await locator.locate(to)
    let room = limitsOf(store.capabilities).txnBytesMax / 2
    const puts = kvs
      .map(
        ({ key, value }): Operation => ({ op: 'put', key: locator.keys.of('mail', to, orderOf(key)), value }),
      )
      .filter((put, index) => {
        room -= sizeOf(put)
        return room >= 0 || index === 0
      })
    const next = puts.map((put) => orderOf(put.key)).join(' ')
    const isUnchanged =
      cursor === ''
        ? isAbsent(key)
        : ({ target: 'value', key, op: '=', value: bytesFromText(cursor) } as const)
    const { succeeded } = await this.#silo.homes.linkTo(store).txn({
      compare: [guard, isAbsent(locator.keys.paused), isUnchanged],
      then: [...puts, { op: 'put', key, value: bytesFromText(next) }],
    })
    return succeeded ? next : undefined
  }
}

function prefixOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1)
}
