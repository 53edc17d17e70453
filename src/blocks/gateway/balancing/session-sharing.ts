import { prefixRange } from '../../../core/base/bytes.ts'
import { createDeferred } from '../../../core/base/deferred.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { type LeaseId, type Store, storeLimits } from '../../../core/contracts/store.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { keySegment, randomId } from '../../../core/block/names.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import type { GatewayPolicy } from './gateway-policy.ts'
import { type Places, SharedPlaces } from './shared-places.ts'

export interface SessionSharingOptions {
  readonly store: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random' | 'logger'>
  readonly service: string
  /** After so long without a request a session is over. */
  readonly idleMs: number
}

const maxPlaces = 100_000
/** In one message, of at most 256 characters and more each. */
const placesPerMessage = 1_000
/** Sessions looked at in one go, after instances changed. */
const sessionsPerStep = 5_000
/** So long, what is to be told is gathered. */
const gatherMs = 20
const retryMs = 1_000
/** A gateway that starts waits no longer for what the others have told. */
const maxReadyMs = 2_000

/**
 * Carries {@link SharedPlaces} between the gateways of a service: each message is a key on a lease, which all watch. Messages are not removed, they expire. While the store cannot be
 * reached, a gateway goes on with what it knows.
 *
 *     /althing/gateways/SERVICE/MESSAGE   {"worker-1": ["user:42", "user:7"], "worker-2": ["user:9"]}
 */
export class SessionSharing {
  readonly places: SharedPlaces
  readonly #options: SessionSharingOptions
  readonly #prefix: string
  readonly #ready = createDeferred<void>()
  readonly #closing = new AbortController()
  #policy: GatewayPolicy | undefined
  #lease: { readonly id: LeaseId; readonly grantedMs: number } | undefined
  #isStepping = false
  /** The log knows that nothing can be told. */
  #isTroubled = false

  constructor(options: SessionSharingOptions) {
    this.#options = options
    this.#prefix = `/althing/gateways/${keySegment('service', options.service)}/`
    this.places = new SharedPlaces({ maxPlaces, renewMs: options.idleMs / 2 }, () => void this.#step())
  }

  /** Resolves once the policy knows what the others have told, or after 2 s: with false when this has been closed meanwhile. */
  async start(policy: GatewayPolicy): Promise<boolean> {
    this.#policy = policy
    const { store, world } = this.#options
    const signal = this.#closing.signal
    const range = prefixRange(this.#prefix)
    const onState = (state: RangeState): void => this.#hear(state)
    followRange({ store, world, range, signal, onState, survivesDenial: true }).catch((error: unknown) => {
      this.#report(
        'could not watch the sticky sessions of other gateways; gateways may route the same client to different instances',
        error,
      )
      this.#ready.resolve()
    })
    await settledWithin(world, this.#ready.promise, maxReadyMs)
    return !signal.aborted
  }

  close(): void {
    this.#closing.abort()
  }

  #hear({ kvs, changed }: RangeState): void {
    const nowMs = this.#options.world.clock.monotonicMs()
    const known = new Set(this.places.batches())
    if (changed === undefined) for (const key of known) if (!kvs.has(key)) this.places.forget(key)
    const keys = changed ?? [...kvs.keys()]
    const news = keys.flatMap((key) => kvs.get(key) ?? [])
    for (const key of keys) if (!kvs.has(key)) this.places.forget(key)
    for (const { key, value } of news.sort((a, b) => a.modRevision - b.modRevision)) {
      if (known.has(key)) continue
      const places = decodePlaces(value)
      if (places === undefined) this.#report('ignoring a malformed message from another gateway', key)
      else this.#policy?.learn(this.places.hear(key, places, nowMs), nowMs)
    }
    this.#ready.resolve()
    if (this.places.hasOffers) void this.#step()
  }

  /** Tells the others what there is to tell, until there is nothing more, or the last message has yet to come back. */
  async #step(): Promise<void> {
    if (this.#isStepping) return
    this.#isStepping = true
    const { world } = this.#options
    const { signal } = this.#closing
    for (;;) {
      await pause(world, gatherMs, signal)
      if (signal.aborted) return
      const hasMore = this.#policy?.offerDisplaced(sessionsPerStep, world.clock.monotonicMs()) ?? false
      const message = this.#prefix + randomId(world)
      const places = this.places.take(message, placesPerMessage)
      if (places !== undefined && !(await this.#send(message, places))) await pause(world, retryMs, signal)
      else if (places === undefined && !hasMore) break
    }
    this.#isStepping = false
  }

  async #send(key: string, places: Places): Promise<boolean> {
    const { store } = this.#options
    const { signal } = this.#closing
    try {
      const lease = await this.#currentLease()
      await store.txn({ then: [{ op: 'put', key, value: encodePlaces(places), lease }] }, { signal })
      this.#isTroubled = false
      return true
    } catch (error) {
      this.#lease = undefined
      this.places.failed(key)
      if (!signal.aborted && !this.#isTroubled)
        this.#report(
          'could not notify other gateways of moved sessions; gateways may route the same client to different instances',
          error,
        )
      this.#isTroubled = true
      return false
    }
  }

  /** A message lives until its sessions have been told again, or are over. */
  async #currentLease(): Promise<LeaseId> {
    const { store, world, idleMs } = this.#options
    const nowMs = world.clock.monotonicMs()
    if (this.#lease !== undefined && nowMs - this.#lease.grantedMs < idleMs / 2) return this.#lease.id
    const { leaseTtlMsMin, leaseTtlMsMax } = storeLimits
    const ttlMs = Math.round(Math.min(Math.max(2.5 * idleMs, leaseTtlMsMin), leaseTtlMsMax))
    const { lease } = await store.grantLease({ ttlMs }, { signal: this.#closing.signal })
    this.#lease = { id: lease, grantedMs: nowMs }
    return lease
  }

  #report(message: string, error: unknown): void {
    const { world, service } = this.#options
    world.logger.log('warn', message, { service, error: String(error) })
  }
}

function encodePlaces(places: Places): Uint8Array {
  const keysOf = new Map<string, string[]>()
  for (const [key, instanceId] of places) {
    const keys = keysOf.get(instanceId)
    if (keys === undefined) keysOf.set(instanceId, [key])
    else keys.push(key)
  }
  return jsonBytes(Object.fromEntries(keysOf))
}

function decodePlaces(value: Uint8Array): Places | undefined {
  try {
    const keysOf = JSON.parse(new TextDecoder().decode(value)) as Record<string, readonly string[]>
    return new Map(
      Object.entries(keysOf).flatMap(([instanceId, keys]) => keys.map((key) => [key, instanceId])),
    )
  } catch {
    return undefined
  }
}
