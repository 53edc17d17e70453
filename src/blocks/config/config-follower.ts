import { kvsOf } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { detached } from '../../core/base/async-context.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import { noteFailure, reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { Conflated } from '../../core/block/conflated.ts'
import { isolatedListener } from '../../core/block/isolated-listener.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { type ConfigRecord, currentKey, decodeRecord, globalScope } from './config-record.ts'
import type { ConfigProblem, ConfigReader, ConfigState } from './config-types.ts'
import { type ConfigView, evaluateView, type Records } from './config-view.ts'
import { earlierRecords } from './earlier-records.ts'
import type { InstanceReporter } from './instance-reporter.ts'
import type { LocalCopyFile } from './local-copy.ts'
import type { SecretBox } from './secret-box.ts'
import { Silence } from './silence.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import type { InstanceIdentity } from './staged-release.ts'

export interface FollowerOptions<Values> extends StoreParts {
  readonly box: SecretBox
  readonly service: string
  readonly identity: InstanceIdentity
  readonly schema: StandardSchema<Values> | undefined
  readonly staleAfterMs: number
  readonly pullEveryMs: number
  readonly localCopy: LocalCopyFile | undefined
  readonly reporter: InstanceReporter | undefined
  readonly onClose: () => void
}

type ScopeName = keyof Records

/** The newest that the store has said of a scope. */
interface Heard {
  readonly record: ConfigRecord | undefined
  readonly revision: number
  /** False: from one replica, without a quorum. */
  readonly isConfirmed: boolean
}

/**
 * Follows the two records that an instance's view is made of.
 *
 *     watch of each, pull of both ──▶ newest records ──▶ chosen, merged, opened, checked ──▶ state, local copy, report
 *     local copy (until the store is heard) ──┘                      └── refused: the last good one stays
 */
export class ConfigFollower<Values> implements ConfigReader<Values> {
  readonly service: string
  readonly instance: string
  readonly ready: Promise<void>
  readonly #options: FollowerOptions<Values>
  readonly #ready = createDeferred<void>()
  readonly #states = new Conflated<ConfigState<Values>>()
  readonly #closing = new AbortController()
  readonly #silence: Silence
  readonly #heard = new Map<ScopeName, Heard>()
  /** What the state was made of. */
  #run: { readonly records: Records; readonly isLocal: boolean } | undefined
  #problem: ConfigProblem | undefined
  #copyProblem: ConfigProblem | undefined
  #evaluating: Promise<void> | undefined
  #isDirty = false
  #confirmedAtMs: number | undefined
  #sinceMs = 0

  constructor(options: FollowerOptions<Values>) {
    this.#options = options
    this.service = options.service
    this.instance = options.identity.instance
    this.ready = this.#ready.promise
    this.ready.catch(() => {})
    this.#silence = new Silence(options.world, options.staleAfterMs, (isSilent) => this.#mark(isSilent))
    this.#tell()
    void detached(() => this.#useLocalCopy())
    for (const scope of ['global', 'service'] as const) this.#follow(scope)
    void detached(() => this.#pullForever())
  }

  get current(): ConfigState<Values> | undefined {
    return this.#states.latest
  }

  get version(): number {
    return this.current?.version ?? 0
  }

  get stale(): boolean {
    return this.current?.stale ?? true
  }

  get ageMs(): number | undefined {
    const { world } = this.#options
    if (this.#run?.isLocal === false) return this.#isConfirmed ? this.#silence.lengthMs() : undefined
    return this.#confirmedAtMs === undefined
      ? undefined
      : Math.max(0, world.clock.wallMs() - this.#confirmedAtMs)
  }

  get problem(): ConfigProblem | undefined {
    return this.#problem ?? this.#copyProblem
  }

  get changes(): AsyncIterable<ConfigState<Values>> {
    return this.#states
  }

  get<Key extends keyof Values>(key: Key): Values[Key] {
    const { current } = this
    if (current !== undefined) return current.values[key]
    const why = this.problem === undefined ? 'the store has not answered yet' : this.problem.message
    throw new AlthingError(
      'unavailable',
      `the configuration of ${this.service} has not been loaded yet: ${why}`,
    )
  }

  subscribe(listener: (state: ConfigState<Values>) => void): () => void {
    return this.#states.subscribe(isolatedListener(this.#options.world, this.service, listener))
  }

  async pull(): Promise<void> {
    this.#closing.signal.throwIfAborted()
    const { store } = this.#options
    const before = new Map([...this.#heard].map(([scope, { revision }]) => [scope, revision]))
    const scopes = ['global', 'service'] as const
    const keys = scopes.map((scope) => this.#keyOf(scope))
    const reply = await store.txn(
      { then: keys.map((key) => ({ op: 'range', key })) },
      { signal: this.#closing.signal },
    )
    scopes.forEach((scope, i) => {
      const [kv] = kvsOf(reply, i)
      // The store itself has gone back (restored, or another): what it says now holds.
      if (reply.revision < (before.get(scope) ?? 0)) this.#heard.delete(scope)
      this.#take(scope, kv, reply.revision)
    })
    this.#silence.heard('global')
    this.#silence.heard('service')
    await this.#evaluating
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return
    const closed = refusal('closed', 'this configuration was closed; open it again to read it')
    this.#closing.abort(closed)
    this.#silence.stop()
    this.#states.end()
    this.#ready.reject(closed)
    this.#options.onClose()
    await this.#options.reporter?.close()
    await this.#evaluating
    await this.#options.localCopy?.settled()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  get #isConfirmed(): boolean {
    return this.#heard.get('global')?.isConfirmed === true && this.#heard.get('service')?.isConfirmed === true
  }

  #keyOf(scope: ScopeName): string {
    return currentKey(scope === 'global' ? globalScope : this.service)
  }

  #follow(scope: ScopeName): void {
    const { store, world, staleAfterMs } = this.#options
    const key = this.#keyOf(scope)
    const following = followRange({
      store,
      world,
      range: { key, end: `${key}\u0000` },
      signal: this.#closing.signal,
      progressMs: Math.ceil(staleAfterMs / 3),
      survivesDenial: true,
      onDenied: () => this.#silence.denied(scope),
      onHeard: () => this.#silence.heard(scope),
      onState: ({ revision, kvs }) => this.#take(scope, kvs.get(key), revision),
      onLastKnown: ({ revision, kvs }) => {
        // A replica may know less than the local copy does.
        if (this.#run === undefined && !this.#heard.has(scope))
          this.#take(scope, kvs.get(key), revision, false)
      },
    })
    following.catch((error: unknown) => {
      world.logger.log(
        'error',
        'stopped watching a configuration after an error; changes may no longer reach this process',
        {
          service: this.service,
          error: String(error),
        },
      )
      this.#ready.reject(error)
      this.#mark(true)
      if (isAlthingError(error, 'closed')) this.#states.end()
    })
  }

  async #pullForever(): Promise<void> {
    const { world, pullEveryMs } = this.#options
    const { signal } = this.#closing
    for (;;) {
      await pause(forUpkeep(world), pullEveryMs, signal)
      if (signal.aborted) return
      await this.pull().catch((error: unknown) => {
        reportFailure(world, 'could not poll a configuration; trying again at the next interval', error, {
          service: this.service,
        })
      })
    }
  }

  async #useLocalCopy(isLastResort = false): Promise<void> {
    const { localCopy, world } = this.#options
    try {
      const copy = await localCopy?.read(this.service)
      if (copy === undefined || (this.#isConfirmed && !isLastResort) || this.#closing.signal.aborted) return
      await this.#evaluate(copy.records, true)
      if (this.#run?.isLocal === true) this.#confirmedAtMs = copy.confirmedAtMs
    } catch (error) {
      const { message } = asAlthingError(error)
      this.#copyProblem = { kind: 'local-copy', message }
      world.logger.log('error', 'could not load the local copy of a configuration; ignoring it', {
        service: this.service,
        error: message,
      })
      this.#tell()
    }
  }

  #take(scope: ScopeName, kv: KeyValue | undefined, revision: number, isConfirmed = true): void {
    const heard = this.#heard.get(scope)
    if (heard?.isConfirmed === true && revision < heard.revision) return
    try {
      const record = kv === undefined ? undefined : decodeRecord(kv.key, kv.value)
      this.#heard.set(scope, { record, revision, isConfirmed })
    } catch (error) {
      this.#refuse({ kind: 'unreadable', message: asAlthingError(error).message })
      if (isConfirmed && this.#options.localCopy === undefined) this.#failStart()
      return
    }
    // A replica that lacks both records may only be behind, and the schema's defaults would then be wrong.
    const known = [...this.#heard.values()]
    if (known.some((each) => !each.isConfirmed) && known.every((each) => each.record === undefined)) return
    // Before both are known, a view would have a layer missing.
    if (this.#heard.size < 2) return
    this.#isDirty = true
    this.#evaluating ??= detached(() => this.#evaluateNewest())
  }

  async #evaluateNewest(): Promise<void> {
    while (this.#isDirty && !this.#closing.signal.aborted) {
      this.#isDirty = false
      const records = {
        global: this.#heard.get('global')?.record,
        service: this.#heard.get('service')?.record,
      }
      await this.#evaluate(records, false).catch((error: unknown) => {
        this.#refuse({ kind: 'schema', message: asAlthingError(error).message }, error)
      })
      if (this.#run === undefined && this.#isConfirmed) await this.#startWithoutLatest(records)
    }
    this.#evaluating = undefined
    if (!this.#silence.isSilent) this.#mark(false)
  }

  /** Starts on the version that running processes have kept, or else fails `ready`. It keeps following either way. */
  async #startWithoutLatest(records: Records): Promise<void> {
    const { store, world, service, box, schema, identity } = this.#options
    const problem = this.#problem
    if (problem === undefined) return
    // Nothing is wrong yet: the first version may still come.
    if (records.service === undefined && records.global === undefined) return
    const earlier =
      problem.kind === 'schema'
        ? earlierRecords(store, service, records, { signal: this.#closing.signal })
        : []
    try {
      for await (const each of earlier) {
        const result = await evaluateView({ service, records: each, identity, box, schema }).catch(() => ({}))
        if ('view' in result) await this.#evaluate(each, false)
        if (this.#run !== undefined) break
      }
    } catch (error) {
      if (this.#closing.signal.aborted) return
      world.logger.log('warn', 'could not read the earlier versions of a configuration', {
        service,
        error: String(error),
      })
    }
    if (this.#run === undefined) await this.#useLocalCopy(true)
    this.#refuse(problem)
    if (!this.#isDirty) this.#failStart()
  }

  #failStart(): void {
    const { service } = this.#options
    if (this.#run !== undefined) return
    const message = `the configuration of ${service} has no version that this process can use: ${this.#problem?.message}`
    this.#ready.reject(refusal('corrupt', message, { service, ...this.#problem }))
  }

  /** Only this gives readers something new to see: a view that is whole and fits. */
  async #evaluate(records: Records, isLocal: boolean): Promise<void> {
    const { service, box, schema, identity } = this.#options
    const behind = this.#behind(records, !isLocal && this.#isConfirmed)
    if (behind !== undefined) return this.#refuse(behind)
    const result = await evaluateView({ service, records, identity, box, schema })
    if (this.#closing.signal.aborted) return
    // The store was heard meanwhile: its word is newer than any copy.
    if (isLocal && this.#run !== undefined) return
    if ('problem' in result) return this.#refuse(result.problem)
    const isSame = this.#run?.isLocal === isLocal && this.#isSeen(this.#run.records, records, result.view)
    this.#run = { records, isLocal }
    this.#problem = undefined
    if (!isLocal && this.#isConfirmed) {
      this.#copyProblem = undefined
      this.#save()
    }
    if (isSame) return
    this.#sinceMs = this.#options.world.clock.wallMs()
    this.#states.set({
      ...result.view,
      source: isLocal ? 'local-copy' : 'store',
      stale: isLocal || this.#silence.isSilent || (this.#isDirty && this.current?.stale === true),
    })
    this.#tell()
    this.#ready.resolve()
  }

  /** The same versions of the same lineages: then the values are the same. */
  #isSeen(seen: Records, records: Records, view: ConfigView<Values>): boolean {
    const { latest } = this.#states
    return (
      latest !== undefined &&
      latest.problem === undefined &&
      latest.version === view.version &&
      latest.globalVersion === view.globalVersion &&
      latest.sealed.length === view.sealed.length &&
      isSameHistory(seen.global, records.global) &&
      isSameHistory(seen.service, records.service)
    )
  }

  /** What the store has is older than what this instance has run: it stays with the newer. A version written after a restore is newer, despite its number. */
  #behind(records: Records, isCurrent: boolean): ConfigProblem | undefined {
    for (const scope of ['global', 'service'] as const) {
      const known = this.#run?.records[scope]
      const next = records[scope]
      if (
        known === undefined ||
        next === undefined ||
        known.lineage !== next.lineage ||
        next.latest >= known.latest ||
        (isCurrent && writtenMs(next) > writtenMs(known))
      )
        continue
      const name = scope === 'global' ? 'the global layer' : this.service
      const message = `the store has version ${next.latest} of ${name}, older than ${known.latest}, which this instance has seen`
      return { kind: 'behind', message, version: next.latest }
    }
    return undefined
  }

  #refuse(problem: ConfigProblem, thrown: unknown = problem.message): void {
    const subject = { service: this.service, kind: problem.kind }
    noteFailure(this.#options.world.logger, 'could not apply a configuration version', undefined, subject)
    if (this.#problem?.message === problem.message) return
    this.#problem = problem
    logUserError(
      this.#options.world,
      'error',
      'could not apply a configuration version; keeping the last valid one, if any',
      thrown,
      {
        service: this.service,
        ...problem,
      },
    )
    const { latest } = this.#states
    if (latest !== undefined) this.#states.set({ ...latest, problem })
    this.#tell()
  }

  #mark(stale: boolean): void {
    // Old values stay stale until the newer ones have been checked.
    if (!stale && this.#evaluating !== undefined) return
    const { latest } = this.#states
    if (latest !== undefined && latest.stale !== stale && latest.source === 'store')
      this.#states.set({ ...latest, stale })
  }

  /** Also after a pull that found no change: the age of the copy says when the store last confirmed it. */
  #save(): void {
    const { localCopy, world, service } = this.#options
    if (localCopy === undefined || this.#run === undefined) return
    localCopy.write({ service, records: this.#run.records, confirmedAtMs: world.clock.wallMs() }, (error) => {
      const message = `the local copy cannot be written: ${asAlthingError(error).message}`
      this.#copyProblem = { kind: 'local-copy', message }
      world.logger.log(
        'error',
        'could not write the local copy of a configuration, which is needed to start while the store is down; check the disk',
        {
          service,
          error: String(error),
        },
      )
      this.#tell()
    })
  }

  #tell(): void {
    const { latest } = this.#states
    const { problem } = this
    this.#options.reporter?.tell({
      labels: this.#options.identity.labels,
      version: latest?.version ?? 0,
      globalVersion: latest?.globalVersion ?? 0,
      source: latest?.source ?? 'none',
      sinceMs: this.#sinceMs,
      problem,
    })
  }
}

function writtenMs({ staged, stable }: ConfigRecord): number {
  return (staged?.version ?? stable).atMs
}

/** After lost writes, a number can name a second version. */
function isSameHistory(a: ConfigRecord | undefined, b: ConfigRecord | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.lineage === b.lineage && (a.latest !== b.latest || writtenMs(a) === writtenMs(b))
}
