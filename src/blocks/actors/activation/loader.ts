import { builtIn } from '../actor-parts.ts'
import { Draft } from '../methods/draft.ts'
import { workRecord } from '../methods/owned-work.ts'
import { AdmissionQueue } from '../../../core/admission/admission-queue.ts'
import { byteStringFromText, textFromBytes } from '../../../core/base/bytes.ts'
import { freezeIfPlain, parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { frozenJson } from '../actor-kind.ts'
import type { Silo } from '../hosting/silo.ts'
import { inTraceOf } from '../storage/batch-trace.ts'
import { Batcher, beatsMs } from '../storage/batcher.ts'
import { type PartitionStore, readInGroups } from '../storage/partition-store.ts'
import type { Activation, Unpacked } from './activation.ts'
import type { OtherVersion } from './migration.ts'
import { failWake, wake } from './wake-and-sleep.ts'

/** A home (one of the stores of a type) that takes longer than this does not hold up actors in other homes. */
const slowHomeMs = 250
/** Concurrent reads. Each loads only a few dozen actors, and after a takeover nearly every call loads one. */
const lanes = 8

/** Loads actors: reads their state fields ("parts"), many actors in one transaction, and then wakes them. */
export class Loader {
  readonly #silo: Silo
  readonly #batcher: Batcher<Activation>
  readonly #queue: AdmissionQueue

  constructor(silo: Silo) {
    this.#silo = silo
    const { txnOperationsMax } = silo.limits
    const fullCount = Math.max(1, Math.floor(txnOperationsMax / Math.max(1, silo.kind.parts.size)))
    this.#batcher = new Batcher({
      world: silo.world,
      lanes,
      fullCount,
      lingerMs: (silo.settings.lingerMs ?? beatsMs.short) / 2,
      leader: () => silo.writer.beat,
      fit: (actors) => this.#countThatFit(actors),
      run: async (actors) => {
        const waking = actors.filter(({ phase }) => phase === 'activating')
        await readInGroups(silo, waking, slowHomeMs, (some, store) => this.#load(some, store))
        for (let left = actors.length; left > 0; left--) this.#queue.leave()
      },
    })
    this.#queue = new AdmissionQueue(silo.world, {
      place: `actors ${silo.kind.name} waking`,
      concurrency: 2 * lanes * fullCount,
      sliceMs: Infinity,
    })
  }

  add(actor: Activation): void {
    if (this.#queue.tryEnter()) return this.#batcher.add(actor)
    this.#queue.wait({
      caller: actor.mailbox?.[0]?.caller,
      isFinishing: actor.mailbox?.[0]?.mailKey !== undefined,
      get deadlineMs() {
        return actor.mailbox?.at(-1)?.deadlineMs
      },
      start: () => this.#batcher.add(actor),
      refuse: (error) => failWake(this.#silo, actor, error.code === 'overloaded' ? error : undefined),
    })
  }

  close(): void {
    this.#batcher.clear()
    this.#queue.refuseAll(refusal('closed', 'the actor host has stopped'))
  }

  /** How many of the first actors one transaction can read. */
  #countThatFit(actors: readonly Activation[]): number {
    const { kind, limits } = this.#silo
    const former = this.#formerParts()
    // A type with versions also reads the removed fields, and the key of the actor's version.
    const keysPerActor = Math.max(1, kind.parts.size + (former === undefined ? 0 : former.length + 1))
    let room = limits.txnOperationsMax
    for (const [index, actor] of actors.entries()) {
      room -= keysPerActor + firstRecordsOf(this.#silo, actor).length
      if (room < 0) return Math.max(1, index)
    }
    return actors.length
  }

  /** One transaction reads the fields of all actors, and after them the first records of those that need any. */
  async #load(actors: readonly Activation[], store: PartitionStore): Promise<void> {
    const former = this.#formerParts()
    const keys: string[] = []
    for (const actor of actors) keys.push(...this.#keysOf(actor, former))
    const partCount = keys.length / actors.length
    let recordsAt = keys.length
    const records = actors.map((actor) => {
      const wanted = firstRecordsOf(this.#silo, actor)
      if (keys.length + wanted.length > this.#silo.limits.txnOperationsMax) return []
      keys.push(...wanted)
      return wanted
    })
    const requests = () => actors.flatMap(({ mailbox = [] }) => mailbox)
    const found = await inTraceOf(requests, () => readTogether(store, keys)).catch(() => undefined)
    for (const [index, actor] of actors.entries()) {
      const recordKeys = records[index] as string[]
      const recordKvs = found?.slice(recordsAt, recordsAt + recordKeys.length)
      recordsAt += recordKeys.length
      if (actor.phase !== 'activating') continue
      let otherVersion: OtherVersion | undefined
      try {
        // If the shared read failed, read each actor alone: one that is too large or forbidden must not fail the rest.
        const kvs =
          found?.slice(index * partCount, (index + 1) * partCount) ??
          (await readSingly(store, this.#keysOf(actor, former)))
        actor.loaded = this.#parse(kvs)
        otherVersion = former && this.#otherVersion(kvs, former)
      } catch (error) {
        failWake(this.#silo, actor, error)
        continue
      }
      // With another stored version, a redo log may still change the records, so they are not cached.
      if (recordKvs !== undefined && otherVersion === undefined)
        keepFirstRecords(actor, recordKeys, recordKvs)
      wake(this.#silo, actor, actor.loaded.state, otherVersion)
    }
  }

  // The fields that older versions had, which a migration may need. `undefined` while no host has had a `version`.
  #formerParts(): string[] | undefined {
    const { kind } = this.#silo
    const { version = 1, parts = [] } = this.#silo.view.schema ?? {}
    return Math.max(version, kind.version) === 1 ? undefined : parts.filter((part) => !kind.parts.has(part))
  }

  #keysOf({ id, partition }: Activation, former: readonly string[] | undefined): string[] {
    const { parts, prefix, keys } = this.#silo.kind
    const bytes = byteStringFromText(id)
    const current = [...parts.values()].map((start) => start + bytes)
    if (former === undefined) return current
    return [
      ...current,
      ...former.map((part) => byteStringFromText(`${prefix}${part}/${id}`)),
      keys.data(partition.index, id, 'version'),
    ]
  }

  #otherVersion(kvs: readonly (KeyValue | undefined)[], parts: readonly string[]): OtherVersion | undefined {
    const { kind } = this.#silo
    const versionKv = kvs.at(-1)
    const version = versionKv === undefined ? 1 : Number(parseField(versionKv).value)
    if (version === kind.version || kvs.every((kv) => kv === undefined)) return undefined
    const former = parts.flatMap((part, index) => {
      const kv = kvs[kind.parts.size + index]
      return kv === undefined ? [] : [[part, parseField(kv).value] as const]
    })
    return { version, former: Object.fromEntries(former) }
  }

  #parse(kvs: readonly (KeyValue | undefined)[]): Unpacked {
    const { parts, dates } = this.#silo.kind
    const defaults = this.#silo.kind.initialState()
    const texts: string[] = []
    if (kvs.every((kv) => kv === undefined)) return { state: defaults, texts, packed: undefined }
    const state = { ...defaults }
    for (const part of parts.keys()) {
      const kv = kvs[texts.length]
      const field = kv && parseField(kv)
      if (field !== undefined) state[part] = field.text.includes('\t') ? dates.own(field.value) : field.value
      texts.push(field?.text ?? '')
    }
    return { state: Object.freeze(state), texts, packed: undefined }
  }
}

/** Returns `undefined` if the reply was truncated. */
async function readTogether(store: PartitionStore, keys: readonly string[]) {
  if (keys.length === 0) return []
  const { replies } = await store.read(keys.map((key) => ({ op: 'range', key })))
  if (replies.some((reply) => reply.op !== 'range' || reply.more)) return undefined
  return replies.map((reply) => (reply.op === 'range' ? reply.kvs[0] : undefined))
}

/** Only this host writes these keys, so they need not be read at one revision. */
function readSingly(store: PartitionStore, keys: readonly string[]): Promise<(KeyValue | undefined)[]> {
  return Promise.all(keys.map(async (key) => (await store.range({ key })).kvs[0]))
}

function parseField({ key, value }: KeyValue): { readonly text: string; readonly value: unknown } {
  try {
    const text = textFromBytes(value)
    const field = parseExactJson(text)
    return { text, value: freezeIfPlain(field) ? field : frozenJson(key, field) }
  } catch {
    const message = `the actor cannot be loaded, because the value of ${key} is not JSON; repair that key or destroy the actor`
    throw refusal('corrupt', message)
  }
}

// A timer, or the ending of a job or workflow, needs more records than the actor's state. When such a request wakes
// an actor, the read of its state fetches those records too.

function firstRecordsOf({ kind }: Silo, { id, partition, mailbox }: Activation): string[] {
  const method = mailbox?.[0]?.method
  if (method !== builtIn.fireTimer && method !== builtIn.ended) return []
  const timers = kind.keys.of('timers', partition.index, id)
  return kind.ports.length === 0 ? [timers] : [timers, kind.keys.data(partition.index, id, workRecord)]
}

/** Caches the records in the actor. `found` has one entry for each key from {@link firstRecordsOf}. */
function keepFirstRecords(
  actor: Activation,
  keys: readonly string[],
  found: readonly (KeyValue | undefined)[],
): void {
  for (const [index, key] of keys.entries()) Draft.preload(actor, key, found[index])
  // The second record exists once the actor has started work, which also wrote its key for listings.
  if (found[1] !== undefined) Draft.noteListed(actor)
}
