import { decorated } from '../../core/base/decorated.ts'
import { detached } from '../../core/base/async-context.ts'
import { bytesFromText } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { isAbsent, putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { answerMs, Pairing, type PairRecord, type SideState, sideInStore } from '../../core/block/pairing.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Log, LogNotes } from '../../core/contracts/log.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { logRemedy, markLog, notesKey } from './log-mark.ts'
import { writersPrefix } from './topic-keys.ts'

/** The pairing is renewed after this many polls, so a new generation is due at every second renewal. */
const renewalRounds = 16
const pairKey = `${writersPrefix}logs/@pair`

// Keeps a separate log marked with the store that owns it, in a note that the log keeps. On Kafka (`log.shared`), it
// also locks out a physical copy of the store: `Pairing` advances a generation on both sides, so a copy falls behind.
export class LogPairing {
  readonly #store: Store
  readonly #world: World
  readonly #log: Log
  readonly #pairing: Pairing
  readonly #closed = new AbortController()
  #notes: LogNotes | undefined
  /** The topic that this process used last, to which the first note is attached. */
  #topic: string | undefined
  #round: Promise<void> | undefined
  #refusal: Error | undefined

  constructor(store: Store, world: World, log: Log) {
    this.#store = store
    this.#world = world
    this.#log = log
    const sides = { store: sideInStore(store, pairKey), part: () => this.#readLogSide() }
    const title = `the log at ${log.place}`
    this.#pairing = new Pairing({ world, ...sides, title, remedy: logRemedy, isImmutable: true })
  }

  async check(): Promise<void> {
    if (this.#log.shared === undefined) return
    const [id, pair] = await readKeys(this.#store, [notesKey, pairKey])
    this.#notes = id && pair && this.#log.shared.notes?.(recordIn(id))
    if (this.#notes !== undefined) await this.#pairing.check()
  }

  /** Returns the log, wrapped to renew the pairing from its first use. Appends and reads fail while that is refused. */
  async guarded(): Promise<Log> {
    // Publishing must work without access to the notes.
    await this.check().catch((error: unknown) => this.failed(error))
    if (this.#refusal !== undefined) throw this.#refusal
    const log = this.#log
    return decorated(log, {
      append: (to, ...rest) => this.#use(to.topic) ?? log.append(to, ...rest),
      read: (from, ...rest) => this.#use(from.topic) ?? log.read(from, ...rest),
      close: async () => {
        this.#closed.abort()
        if (this.#round !== undefined) await settledWithin(this.#world, this.#round, 1_000)
        await log.close()
      },
    })
  }

  #use(topic: string): Promise<never> | undefined {
    if (this.#topic === undefined) void detached(() => this.#keepRenewing())
    this.#topic = topic
    return this.#refusal && Promise.reject(this.#refusal)
  }

  async #keepRenewing(): Promise<void> {
    const { signal } = this.#closed
    for (let round = 0; !signal.aborted; round++) {
      this.#round = this.#renew(round % renewalRounds === 0).catch((error: unknown) => this.failed(error))
      await this.#round
      await pause(this.#world, answerMs, signal)
    }
  }

  /** Renews the pairing and the mark when that is due, or sooner if another copy has claimed the log. */
  async #renew(isDue: boolean): Promise<void> {
    if (!isDue && (await this.#readLogSide()).record?.claimedAtMs === undefined) return
    const [id] = await readKeys(this.#store, [notesKey])
    if (id === undefined) {
      await this.#store.txn({
        compare: [isAbsent(notesKey)],
        then: [putJson(notesKey, randomId(this.#world))],
      })
      return await this.#renew(true)
    }
    this.#notes = this.#log.shared?.notes?.(recordIn(id))
    if (this.#notes !== undefined) await this.#pairing.renew()
    this.#refusal = undefined
    if (this.#store.control?.incarnation !== undefined)
      await markLog(this.#store, this.#log, recordIn(id), this.#topic as string)
  }

  failed(error: unknown): void {
    if (isAlthingError(error, 'conflict')) this.#refusal = error
    if (this.#closed.signal.aborted) return
    reportFailure(this.#world, 'could not confirm that the log belongs to this store', error)
    // Stop renewing, because brokers log each denial.
    if (isAlthingError(error, 'permission-denied')) this.#closed.abort()
  }

  /** Reads the log's side of the pairing. A late write can only set it back, which the next renewal repairs. */
  async #readLogSide(): Promise<SideState> {
    const found = [...((await this.#notes?.read()) ?? [])]
    const records = found.flatMap(([, text]) => objectFromBytes(bytesFromText(text)) ?? []) as PairRecord[]
    const topics = found.length > 0 ? found.map(([topic]) => topic) : [this.#topic as string]
    return {
      record: records.sort((a, b) => b.generation - a.generation)[0],
      incarnation: undefined,
      replace: async (record) => {
        await this.#notes?.write(topics, JSON.stringify(record))
        return true
      },
    }
  }
}
