import { loopFailed } from '../../core/contracts/background-failure.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { failureText } from '../../core/base/failure-text.ts'
import type { Duration } from '../../core/base/duration.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { abortedError, pause } from '../../core/contracts/waiting.ts'
import { runActiveCheck } from './active-check.ts'
import { checkTiming, checkedByCluster } from './check-plan.ts'
import type { FunctionCheck } from './check-types.ts'
import type { InstanceUpdate, Registration, ServiceInstance } from './discovery-types.ts'
import { runHealthChecks } from './health-checker.ts'
import type { HealthTracker } from './health-tracker.ts'
import { changeInstance, type InstanceEntry, descriptionFields } from './instance-entry.ts'
import { shortText } from '../../core/block/names.ts'
import { OwnEntry } from './own-entry.ts'
import type { RegistryDependencies } from './registry-entry.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

export interface RegistrationOptions extends RegistryDependencies {
  readonly entry: InstanceEntry
  /** The health check, if it is a function. Other kinds are stored in the entry. */
  readonly check: FunctionCheck | undefined
  readonly tracker: HealthTracker
  readonly reregister: boolean
  readonly onEnd: () => void
}

const retryDelays = { minMs: 500, maxMs: 5_000 }

/** Registers an instance, runs its health checks, and re-registers it after a loss. {@link OwnEntry} writes it. */
export class RegistrationHandle implements Registration {
  readonly #options: RegistrationOptions
  readonly #lost = new AbortController()
  readonly #ending = new AbortController()
  readonly #entry: OwnEntry
  #deregistering: Promise<void> | undefined

  constructor(options: RegistrationOptions) {
    this.#options = options
    this.#entry = new OwnEntry(options, options.entry)
  }

  get service(): string {
    return this.#options.service
  }

  get id(): string {
    return this.#options.id
  }

  get instance(): ServiceInstance {
    return this.#entry.instance
  }

  get isRegistered(): boolean {
    return this.#entry.isHeld
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Registers the instance and starts its checks. Call it once. */
  async start(options: {
    readonly takeOver: boolean
    readonly signal: AbortSignal | undefined
  }): Promise<void> {
    await this.#enter(options.takeOver)
    if (options.signal?.aborted === true) {
      await this.deregister()
      throw abortedError(options.signal)
    }
    this.#startChecks()
  }

  #startChecks(): void {
    const { check, world, tracker, entry } = this.#options
    const spec = entry.check?.by === 'self' ? entry.check : undefined
    if (check === undefined && spec === undefined) return
    let lastLoggedFailure: string | undefined
    void runHealthChecks({
      world,
      timing: spec ?? checkTiming(check ?? {}),
      run: async (signal) => {
        if (spec !== undefined) return await runActiveCheck(world, spec, signal)
        try {
          const isHealthy = (await check?.run(signal)) !== false
          lastLoggedFailure = undefined
          return isHealthy
        } catch (error) {
          if (!signal.aborted && lastLoggedFailure !== failureText(error))
            logUserError(
              world,
              'warn',
              'the health check function of a service instance threw; this counts as a failed check',
              error,
              { service: this.service, id: this.id },
            )
          lastLoggedFailure = failureText(error)
          throw error
        }
      },
      signal: this.#ending.signal,
      hasVerdict: () => tracker.health.state !== 'unknown',
      onResult: (ok, note) => {
        this.#recordHealth(ok, note?.slice(0, 256))
        void this.#entry.syncUntilDone(this.#ending.signal)
      },
    })
  }

  async update(changes: InstanceUpdate): Promise<void> {
    this.#assertOpen()
    assertKnownOptions(changes, descriptionFields)
    this.#entry.wanted = changeInstance(this.#entry.wanted, changes)
    await this.#entry.sync()
  }

  async reportHealth(ok: boolean, note?: string): Promise<void> {
    this.#assertOpen()
    if (this.#entry.wanted.check?.by === 'cluster') throw checkedByCluster()
    this.#recordHealth(ok, shortText('note', note, 256))
    await this.#entry.sync()
  }

  async drain(): Promise<void> {
    this.#assertOpen()
    const { wanted } = this.#entry
    if (wanted.state !== 'draining') this.#entry.wanted = { ...wanted, state: 'draining' }
    await this.#entry.sync()
  }

  async deregister(options: { readonly drainFor?: Duration } = {}): Promise<void> {
    assertKnownOptions(options, ['drainFor'])
    this.#deregistering ??= this.#deregister(options.drainFor).catch((error: unknown) => {
      // Let a later call try again.
      this.#deregistering = undefined
      throw error
    })
    await this.#deregistering
  }

  close(): Promise<void> {
    return this.deregister()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.deregister()
  }

  async #deregister(drainFor: Duration | undefined): Promise<void> {
    if (drainFor !== undefined && !this.#ending.signal.aborted) {
      const drainMs = durationArgument('drainFor', drainFor)
      await this.drain()
      await pause(this.#options.world, drainMs, this.#lost.signal, true)
    }
    this.#ending.abort()
    this.#options.onEnd()
    await this.#entry.leave()
  }

  #assertOpen(): void {
    if (this.#lost.signal.aborted) throw this.#lost.signal.reason
    if (!this.#ending.signal.aborted) return
    throw refusal('closed', `${this.service}/${this.id} has been deregistered`)
  }

  async #enter(takeOver: boolean): Promise<void> {
    const lost = await this.#entry.enter(takeOver)
    const onLost = (): void => void this.#onLost(lost.reason as AlthingError)
    if (lost.aborted) onLost()
    else lost.addEventListener('abort', onLost, { once: true })
    // The wanted entry may have changed while the write was in flight.
    void this.#entry.syncUntilDone(this.#ending.signal)
  }

  async #onLost(cause: AlthingError): Promise<void> {
    const { world, reregister, ttlMs } = this.#options
    if (this.#ending.signal.aborted) return
    world.logger.log(
      'warn',
      'a service instance lost its registration; it registers again unless reregister is false',
      { service: this.service, id: this.id, cause: cause.message },
    )
    if (!reregister) return this.#end(cause)
    // The old entry survives for only one TTL after the store is back, so retry well within that.
    const maxMs = Math.max(retryDelays.minMs, Math.min(retryDelays.maxMs, ttlMs / 4))
    const backoff = new Backoff(world.random, { ...retryDelays, maxMs })
    while (!this.#ending.signal.aborted) {
      try {
        await this.#enter(false)
        // The instance may have been deregistered while the write was in flight.
        if (this.#ending.signal.aborted) await this.#entry.leave()
        return
      } catch (error) {
        if (isAlthingError(error) && ['conflict', 'closed', 'invalid-argument'].includes(error.code)) {
          return this.#end(error)
        }
        await loopFailed(
          world,
          this.#ending.signal,
          'could not re-register a service instance; retrying',
          error,
          { service: this.service },
        )
        // Back off with jitter, since all instances lose the store at once and must not all return at once.
        await pause(world, backoff.nextMs(), this.#ending.signal)
      }
    }
  }

  #end(cause: AlthingError): void {
    this.#ending.abort()
    this.#options.onEnd()
    const { details } = cause
    const message = `registration ${this.service}/${this.id} was lost: ${cause.message}`
    this.#lost.abort(new AlthingError('lost', message, { outcome: 'none', cause, details }))
  }

  #recordHealth(ok: boolean, note: string | undefined): void {
    const { world, tracker } = this.#options
    const hasChanged = tracker.record({ ok, atMs: world.clock.wallMs(), note }, world.clock.monotonicMs())
    if (hasChanged) this.#entry.wanted = { ...this.#entry.wanted, health: tracker.health }
  }
}
