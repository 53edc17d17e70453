import { kvsOf } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { detached } from '../../core/base/async-context.ts'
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
type Source = ConfigState['source']

const scopes = ['global', 'service'] as const

/** The latest record of one scope that was received from the store. */
interface Received {
  readonly record: ConfigRecord | undefined
  readonly revision: number
  /** False if the record came from a single replica, without a quorum. */
  readonly isConfirmed: boolean
}

/**
 * The live configuration reader behind `config.open()`. It watches and polls two records: the global one and the
 * service's. On each change it picks this instance's versions, merges them, decrypts secrets and validates the
 * result. A valid result is published, saved to the local copy (a file) and reported. Otherwise the last valid one
 * stays. Until the store answers, the reader uses the local copy. A record's `lineage` changes when its scope is
 * removed and recreated, and version numbers compare only within one lineage.
 */
export class ConfigFollower<Values> implements ConfigReader<Values> {
  readonly service: string
  readonly instance: string
  readonly ready: Promise<void>
  readonly #options: FollowerOptions<Values>
  readonly #ready = Promise.withResolvers<void>()
  readonly #states = new Conflated<ConfigState<Values>>()
  readonly #closing = new AbortController()
  readonly #silence: Silence
  readonly #received = new Map<ScopeName, Received>()
  /** The records from which the current state was built. */
  #applied: { readonly records: Records; readonly source: Source } | undefined
  #problem: ConfigProblem | undefined
  #copyProblem: ConfigProblem | undefined
  #evaluating: Promise<void> | undefined
  #hasNewRecords = false
  #copyConfirmedAtMs: number | undefined
  #appliedAtMs = 0

  constructor(options: FollowerOptions<Values>) {
    this.#options = options
    this.service = options.service
    this.instance = options.identity.instance
    this.ready = this.#ready.promise
    this.ready.catch(() => {})
    this.#silence = new Silence(options.world, options.staleAfterMs, (isSilent) => this.#setStale(isSilent))
    this.#report()
    void detached(() => this.#useLocalCopy())
    for (const scope of scopes) this.#follow(scope)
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
    if (this.#applied?.source === 'store') return this.#isConfirmed ? this.#silence.lengthMs() : undefined
    return this.#copyConfirmedAtMs === undefined
      ? undefined
      : Math.max(0, world.clock.wallMs() - this.#copyConfirmedAtMs)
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
    const before = new Map([...this.#received].map(([scope, { revision }]) => [scope, revision]))
    const then = scopes.map((scope) => ({ op: 'range', key: this.#keyOf(scope) }) as const)
    const reply = await store.txn({ then }, { signal: this.#closing.signal })
    scopes.forEach((scope, i) => {
      const [kv] = kvsOf(reply, i)
      // The store's revision went back, because it was restored or replaced. Accept what it holds now.
      if (reply.revision < (before.get(scope) ?? 0)) this.#received.delete(scope)
      this.#receive(scope, kv, reply.revision)
    })
    for (const scope of scopes) this.#silence.heard(scope)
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
    return scopes.every((scope) => this.#received.get(scope)?.isConfirmed === true)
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
      onState: ({ revision, kvs }) => this.#receive(scope, kvs.get(key), revision),
      onLastKnown: ({ revision, kvs }) => {
        // A lone replica may be older than the local copy, so use it only if nothing else has loaded.
        if (this.#applied === undefined && !this.#received.has(scope))
          this.#receive(scope, kvs.get(key), revision, { isConfirmed: false })
      },
    })
    following.catch((error: unknown) => {
      world.logger.log(
        'error',
        'stopped watching a configuration after an error; changes may no longer reach this process',
        { service: this.service, error: String(error) },
      )
      this.#ready.reject(error)
      this.#setStale(true)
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

  /** Applies the local copy, unless the store has answered first. As a last resort, it applies it even then. */
  async #useLocalCopy({ isLastResort = false } = {}): Promise<void> {
    const { localCopy, world } = this.#options
    try {
      const copy = await localCopy?.read(this.service)
      const isNeeded = !this.#isConfirmed || isLastResort
      if (copy === undefined || !isNeeded || this.#closing.signal.aborted) return
      await this.#evaluate(copy.records, 'local-copy')
      if (this.#applied?.source === 'local-copy') this.#copyConfirmedAtMs = copy.confirmedAtMs
    } catch (error) {
      const { message } = asAlthingError(error)
      this.#copyProblem = { kind: 'local-copy', message }
      world.logger.log('error', 'could not load the local copy of a configuration; ignoring it', {
        service: this.service,
        error: message,
      })
      this.#report()
    }
  }

  /** Notes a scope's newest record, and starts an evaluation once both scopes are known. */
  #receive(scope: ScopeName, kv: KeyValue | undefined, revision: number, { isConfirmed = true } = {}): void {
    const previous = this.#received.get(scope)
    if (previous?.isConfirmed === true && revision < previous.revision) return
    try {
      const record = kv === undefined ? undefined : decodeRecord(kv.key, kv.value)
      this.#received.set(scope, { record, revision, isConfirmed })
    } catch (error) {
      this.#recordProblem({ kind: 'unreadable', message: asAlthingError(error).message })
      if (isConfirmed && this.#options.localCopy === undefined) this.#failStart()
      return
    }
    // A replica that lacks both records may only be behind. Applying the schema's defaults would then be wrong.
    const known = [...this.#received.values()]
    if (known.some((each) => !each.isConfirmed) && known.every((each) => each.record === undefined)) return
    // Wait for both records, or the view would lack a layer.
    if (this.#received.size < scopes.length) return
    this.#hasNewRecords = true
    this.#evaluating ??= detached(() => this.#evaluateNewest())
  }

  async #evaluateNewest(): Promise<void> {
    while (this.#hasNewRecords && !this.#closing.signal.aborted) {
      this.#hasNewRecords = false
      const records = {
        global: this.#received.get('global')?.record,
        service: this.#received.get('service')?.record,
      }
      await this.#evaluate(records, 'store').catch((error: unknown) => {
        this.#recordProblem({ kind: 'schema', message: asAlthingError(error).message }, error)
      })
      if (this.#applied === undefined && this.#isConfirmed) await this.#startWithoutLatest(records)
    }
    this.#evaluating = undefined
    if (!this.#silence.isSilent) this.#setStale(false)
  }

  /** Falls back on the last valid version, which running processes still use, or else rejects `ready`. */
  async #startWithoutLatest(records: Records): Promise<void> {
    const { store, world, service, box, schema, identity } = this.#options
    const problem = this.#problem
    if (problem === undefined) return
    // Keep waiting, since the first version may not have been written yet.
    if (records.service === undefined && records.global === undefined) return
    const earlier =
      problem.kind === 'schema'
        ? earlierRecords(store, service, records, { signal: this.#closing.signal })
        : []
    try {
      for await (const each of earlier) {
        const result = await evaluateView({ service, records: each, identity, box, schema }).catch(() => ({}))
        if ('view' in result) await this.#evaluate(each, 'store')
        if (this.#applied !== undefined) break
      }
    } catch (error) {
      if (this.#closing.signal.aborted) return
      world.logger.log('warn', 'could not read the earlier versions of a configuration', {
        service,
        error: String(error),
      })
    }
    if (this.#applied === undefined) await this.#useLocalCopy({ isLastResort: true })
    this.#recordProblem(problem)
    if (!this.#hasNewRecords) this.#failStart()
  }

  #failStart(): void {
    const { service } = this.#options
    if (this.#applied !== undefined) return
    const message = `the configuration of ${service} has no version that this process can use: ${this.#problem?.message}`
    this.#ready.reject(refusal('corrupt', message, { service, ...this.#problem }))
  }

  /** Builds a view from the records and publishes it if it is valid. No other method publishes new values. */
  async #evaluate(records: Records, source: Source): Promise<void> {
    const isLocal = source === 'local-copy'
    const { service, box, schema, identity } = this.#options
    const behind = this.#checkNotOlder(records, !isLocal && this.#isConfirmed)
    if (behind !== undefined) return this.#recordProblem(behind)
    const result = await evaluateView({ service, records, identity, box, schema })
    if (this.#closing.signal.aborted) return
    // The store answered in the meantime, and its records take precedence over the local copy.
    if (isLocal && this.#applied !== undefined) return
    if ('problem' in result) return this.#recordProblem(result.problem)
    const isSame =
      this.#applied?.source === source && this.#isPublished(this.#applied.records, records, result.view)
    this.#applied = { records, source }
    this.#problem = undefined
    if (!isLocal && this.#isConfirmed) {
      this.#copyProblem = undefined
      this.#saveLocalCopy()
    }
    if (isSame) return
    this.#appliedAtMs = this.#options.world.clock.wallMs()
    // Stale values stay marked as stale while newer records wait to be evaluated.
    const staysStale = this.#hasNewRecords && this.current?.stale === true
    this.#states.set({ ...result.view, source, stale: isLocal || this.#silence.isSilent || staysStale })
    this.#report()
    this.#ready.resolve()
  }

  /** Whether the view has the same versions, of the same history, as the published state, and so the same values. */
  #isPublished(applied: Records, records: Records, view: ConfigView<Values>): boolean {
    const { latest } = this.#states
    return (
      latest !== undefined &&
      latest.problem === undefined &&
      latest.version === view.version &&
      latest.globalVersion === view.globalVersion &&
      latest.sealed.length === view.sealed.length &&
      isSameHistory(applied.global, records.global) &&
      isSameHistory(applied.service, records.service)
    )
  }

  // Reports a problem if the store has an older version than this instance has run, so that it keeps the newer one. A
  // version written after a restore counts as newer, despite its lower number.
  #checkNotOlder(records: Records, isConfirmed: boolean): ConfigProblem | undefined {
    for (const scope of scopes) {
      const known = this.#applied?.records[scope]
      const next = records[scope]
      if (known === undefined || next === undefined || known.lineage !== next.lineage) continue
      if (next.latest >= known.latest) continue
      const isWrittenAfterRestore = isConfirmed && writtenMs(next) > writtenMs(known)
      if (isWrittenAfterRestore) continue
      const name = scope === 'global' ? 'the global layer' : this.service
      const message = `the store has version ${next.latest} of ${name}, older than ${known.latest}, which this instance has seen`
      return { kind: 'behind', message, version: next.latest }
    }
    return undefined
  }

  #recordProblem(problem: ConfigProblem, thrown: unknown = problem.message): void {
    const subject = { service: this.service, kind: problem.kind }
    noteFailure(this.#options.world.logger, 'could not apply a configuration version', undefined, subject)
    if (this.#problem?.message === problem.message) return
    this.#problem = problem
    logUserError(
      this.#options.world,
      'error',
      'could not apply a configuration version; keeping the last valid one, if any',
      thrown,
      { service: this.service, ...problem },
    )
    const { latest } = this.#states
    if (latest !== undefined) this.#states.set({ ...latest, problem })
    this.#report()
  }

  #setStale(stale: boolean): void {
    // Stale values stay marked as stale until the newer ones have been validated.
    if (!stale && this.#evaluating !== undefined) return
    const { latest } = this.#states
    if (latest !== undefined && latest.stale !== stale && latest.source === 'store')
      this.#states.set({ ...latest, stale })
  }

  /** Writes the local copy. Also runs after a poll without changes, to record when the store last confirmed it. */
  #saveLocalCopy(): void {
    const { localCopy, world, service } = this.#options
    if (localCopy === undefined || this.#applied === undefined) return
    localCopy.write(
      { service, records: this.#applied.records, confirmedAtMs: world.clock.wallMs() },
      (error) => {
        const message = `the local copy cannot be written: ${asAlthingError(error).message}`
        this.#copyProblem = { kind: 'local-copy', message }
        world.logger.log(
          'error',
          'could not write the local copy of a configuration, which is needed to start while the store is down; check the disk',
          { service, error: String(error) },
        )
        this.#report()
      },
    )
  }

  #report(): void {
    const { latest } = this.#states
    const { problem } = this
    this.#options.reporter?.report({
      labels: this.#options.identity.labels,
      version: latest?.version ?? 0,
      globalVersion: latest?.globalVersion ?? 0,
      source: latest?.source ?? 'none',
      sinceMs: this.#appliedAtMs,
      problem,
    })
  }
}

function writtenMs({ staged, stable }: ConfigRecord): number {
  return (staged?.version ?? stable).atMs
}

/** After writes were lost, the same number can name a different version, so this compares the write times too. */
function isSameHistory(a: ConfigRecord | undefined, b: ConfigRecord | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.lineage === b.lineage && (a.latest !== b.latest || writtenMs(a) === writtenMs(b))
}
